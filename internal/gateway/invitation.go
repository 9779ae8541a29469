package gateway

import (
	"encoding/base64"
	"encoding/json"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
)

const invitationPrefix = "loopx-invite-v1."

// Endpoint says where a service listens and which key it must prove to have.
type Endpoint struct {
	Address string           `json:"address"`
	Pin     authority.Digest `json:"public_key_sha256"`
}

// Invitation is all that a host needs to join one Goal.
type Invitation struct {
	Endpoint
	GoalID string `json:"goal_id"`
	Secret string `json:"secret"`
}

// Encode spells the invitation as one word that needs no quoting.
func (i Invitation) Encode() (string, error) {
	text, err := json.Marshal(i)
	return invitationPrefix + base64.RawURLEncoding.EncodeToString(text), err
}

// ParseInvitation reads that word. Its error never repeats the input.
func ParseInvitation(word string) (i Invitation, err error) {
	encoded, found := strings.CutPrefix(strings.Trim(word, " \t\r\n\"'\ufeff"), invitationPrefix)
	text, err := base64.RawURLEncoding.DecodeString(encoded)
	if !found || err != nil || json.Unmarshal(text, &i) != nil || i.Pin.IsZero() || CheckAddress(i.Address) != nil ||
		authority.CheckGoalID(i.GoalID) != nil || !regexp.MustCompile(`^[A-Z2-7]+$`).MatchString(i.Secret) {
		return Invitation{}, hold.Refuse(hold.KindUsage, "invitation_invalid",
			"standard input is not a complete invitation; give the line that loopx-migrate invite printed, which begins with %s", invitationPrefix)
	}
	return i, nil
}

// CheckAddress refuses what another host cannot connect to. It resolves no name.
func CheckAddress(address string) error {
	host, port, err := net.SplitHostPort(address)
	number, _ := strconv.ParseUint(port, 10, 32)
	ip, notIP := netip.ParseAddr(host)
	switch {
	case err != nil || number < 1 || number > 65535 || notIP != nil && !regexp.MustCompile(`^\w[\w.-]{0,252}$`).MatchString(host):
		return hold.Refuse(hold.KindUsage, "flag_value", "the address %q is not HOST:PORT", address)
	case ip.IsUnspecified() || ip.Zone() != "":
		return hold.Refuse(hold.KindUsage, "flag_value", "other hosts cannot connect to %q; give this host's name or address on their network", address)
	}
	return nil
}
