package gateway

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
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

// Encode returns the invitation as one word that needs no quoting.
func (i Invitation) Encode() (string, error) {
	text, err := json.Marshal(i)
	return invitationPrefix + base64.RawURLEncoding.EncodeToString(text), err
}

// MentionsInvitation reports whether a text has the beginning of an invitation.
func MentionsInvitation(text string) bool { return strings.Contains(text, invitationPrefix+"ey") } // {" in base64

// ParseInvitation finds an encoded invitation in a text pasted from mail or chat: wrapped, quoted, among other
// sentences, or in UTF-16. Its error never repeats the input.
func ParseInvitation(text string) (Invitation, error) {
	letters := regexp.MustCompile(`[^A-Za-z0-9_.-]+`).ReplaceAllString(text, "")
	for _, rest := range strings.Split(letters, invitationPrefix)[1:] {
		// The encoding has no end marker. Any text that follows it decodes to ignored bytes after the JSON object.
		encoded, _, _ := strings.Cut(rest, ".")
		// The padding prevents the only possible error, an invalid length.
		decoded, _ := base64.RawURLEncoding.DecodeString(encoded + "AAAA"[len(encoded)%4:])
		var i Invitation
		if json.NewDecoder(bytes.NewReader(decoded)).Decode(&i) == nil && i.valid() {
			return i, nil
		}
	}
	return Invitation{}, failure.Refuse(failure.KindUsage, "invitation_invalid",
		"standard input has no complete invitation; give all that loopx-migrate invite printed, from %s to its end", invitationPrefix)
}

func (i Invitation) valid() bool {
	return !i.Pin.IsZero() && CheckAddress(i.Address) == nil && authority.CheckGoalID(i.GoalID) == nil && regexp.MustCompile(`^[A-Z2-7]+$`).MatchString(i.Secret)
}

// CheckAddress refuses an address that another host cannot connect to. It does not resolve names.
func CheckAddress(address string) error {
	host, port, err := net.SplitHostPort(address)
	number, _ := strconv.ParseUint(port, 10, 32)
	ip, notIP := netip.ParseAddr(host)
	switch {
	case err != nil || number < 1 || number > 65535 || notIP != nil && !regexp.MustCompile(`^\w[\w.-]{0,252}$`).MatchString(host):
		return failure.Refuse(failure.KindUsage, "flag_value", "the address %q is not HOST:PORT", address)
	case ip.IsUnspecified() || ip.Zone() != "":
		return failure.Refuse(failure.KindUsage, "flag_value", "other hosts cannot connect to %q; give this host's name or address on their network", address)
	}
	return nil
}
