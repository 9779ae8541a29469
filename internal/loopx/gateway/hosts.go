package gateway

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

const hostsSchema = "loopx_migrate_service_hosts_v1"

// Hosts lists the other hosts that were granted access to a Goal. That access permits LoopX's calls, but no migration.
type Hosts struct {
	header
	// Alias is the store identity in the selectors of joined hosts. No migration changes it.
	Alias authority.Identity `json:"alias"`
	Since time.Time          `json:"since"`
	// Registry is the path of LoopX's registry on the serving host. Its list of agents applies to all hosts.
	Registry string `json:"registry"`
	// Hosts are in the order of their invitations. A name appears again only after its earlier access has ended.
	Hosts []Host `json:"hosts"`
}

// Host is an invited host and the state of its access. Secrets are stored as digests only.
type Host struct {
	Name       string           `json:"name"`
	Agents     []string         `json:"agents"`
	InvitedBy  string           `json:"invited_by"`
	InvitedAt  time.Time        `json:"invited_at"`
	ExpiresAt  time.Time        `json:"expires_at"` // of the invitation
	JoinedAt   time.Time        `json:"joined_at,omitzero"`
	RevokedAt  time.Time        `json:"revoked_at,omitzero"`
	Invitation authority.Digest `json:"invitation_sha256,omitzero"`
	Token      authority.Digest `json:"token_sha256,omitzero"`
}

// The states of a Host.
const (
	StateInvited = "invited"
	StateExpired = "expired"
	StateJoined  = "joined"
	StateRevoked = "revoked"
)

// State returns the host's state at the given time, such as StateJoined.
func (h Host) State(now time.Time) string {
	switch {
	case !h.RevokedAt.IsZero():
		return StateRevoked
	case !h.JoinedAt.IsZero():
		return StateJoined
	case now.Before(h.ExpiresAt):
		return StateInvited
	}
	return StateExpired
}

// HasAccess reports whether the host has joined or can still join.
func (h Host) HasAccess() bool {
	state := h.State(time.Now())
	return state == StateJoined || state == StateInvited
}

// LoadHosts reads a Goal's hosts. The result is empty if no host was invited.
func LoadHosts(place authority.Place) (h Hosts, err error) {
	err = readOptionalRecord(place, hostsName, hostsSchema, &h)
	return h, err
}

// JoinedHosts names the hosts that have joined a Goal and still have access.
func JoinedHosts(place authority.Place) (names []string, err error) {
	hosts, err := LoadHosts(place)
	for _, host := range hosts.Hosts {
		if host.State(time.Now()) == StateJoined {
			names = append(names, host.Name)
		}
	}
	return names, err
}

// UpdateHosts changes the hosts under a lock, and saves them unless change fails.
func UpdateHosts(ctx context.Context, place authority.Place, wait time.Duration, change func(*Hosts) error) (err error) {
	path := recordPath(place, hostsName)
	if err := atomicfile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	lock, err := lockfile.AcquireKernel(ctx, path, wait, "loopx-migrate grants")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	hosts, err := LoadHosts(place)
	if err != nil {
		return err
	}
	if hosts.Alias == "" {
		var id [16]byte
		_, _ = rand.Read(id[:]) // never fails
		hosts = Hosts{header: header{hostsSchema, place.GoalID()}, Since: timestamp(),
			Alias: authority.Identity(string(authority.KindPostgreSQL) + ":" + hex.EncodeToString(id[:]))}
	}
	if err := change(&hosts); err != nil {
		return err
	}
	return writeRecord(place, hostsName, hosts)
}

// RevokeAll ends the access of every host, if the Goal has any.
func RevokeAll(ctx context.Context, place authority.Place, wait time.Duration) error {
	if hosts, err := LoadHosts(place); err != nil || !slices.ContainsFunc(hosts.Hosts, Host.HasAccess) {
		return err
	}
	return UpdateHosts(ctx, place, wait, func(hosts *Hosts) error {
		for i, host := range hosts.Hosts {
			if host.HasAccess() {
				hosts.Hosts[i].RevokedAt = timestamp()
			}
		}
		return nil
	})
}

func timestamp() time.Time { return time.Now().UTC().Truncate(time.Millisecond) }

// Named returns the most recently invited host with that name, or nil.
func (h *Hosts) Named(name string) *Host {
	for i := range slices.Backward(h.Hosts) {
		if h.Hosts[i].Name == name {
			return &h.Hosts[i]
		}
	}
	return nil
}

// Free returns an error if a joined host already has the name.
func (h *Hosts) Free(name string) error {
	if old := h.Named(name); old != nil && old.State(time.Now()) == StateJoined {
		return failure.Refuse(failure.KindRefused, "already_granted", "the host %s has already joined", name).
			WithRemedy("revoke it first, or choose another name")
	}
	return nil
}

// Invite adds a host and returns the secret of its invitation. It cancels an unused invitation for the same name.
func (h *Hosts) Invite(host Host, lifetime time.Duration) (secret string, err error) {
	if err := h.Free(host.Name); err != nil {
		return "", err
	}
	h.Hosts = slices.DeleteFunc(h.Hosts, func(old Host) bool { return old.Name == host.Name && old.JoinedAt.IsZero() })
	secret, host.InvitedAt = rand.Text(), timestamp()
	host.Invitation, host.ExpiresAt = authority.DigestOf([]byte(secret)), host.InvitedAt.Add(lifetime)
	h.Hosts = append(h.Hosts, host)
	return secret, nil
}

// authenticate finds the host that a token or an invitation belongs to. If it refuses a known host, it returns the
// host with the error, for the audit trail.
func (h *Hosts) authenticate(secret string, invitation bool) (*Host, error) {
	digest := authority.DigestOf([]byte(secret))
	for i := range h.Hosts {
		host := &h.Hosts[i]
		stored := host.Token
		if invitation {
			stored = host.Invitation
		}
		if subtle.ConstantTimeCompare(stored[:], digest[:]) == 0 {
			continue
		}
		switch state := host.State(time.Now()); {
		case !invitation && state != StateJoined:
			return host, failedCallError("token_refused", "the access of host %s was revoked", host.Name)
		case invitation && state == StateJoined:
			return host, failedCallError("invitation_invalid", "the invitation was already used")
		case invitation && state != StateInvited:
			return host, failedCallError("invitation_invalid", "the invitation is %s", state)
		}
		return host, nil
	}
	if invitation {
		return nil, failedCallError("invitation_invalid", "the service does not know this invitation; a newer one may have replaced it")
	}
	return nil, failedCallError("token_refused", "the service does not know this token for this Goal")
}

// redeemInvitation uses up an invitation, and stores the digest of the host's token.
func redeemInvitation(ctx context.Context, place authority.Place, secret string, token authority.Digest) error {
	return UpdateHosts(ctx, place, lockWait, func(hosts *Hosts) error {
		host, err := hosts.authenticate(secret, true)
		if err == nil {
			host.Token, host.JoinedAt = token, timestamp()
		}
		return err
	})
}
