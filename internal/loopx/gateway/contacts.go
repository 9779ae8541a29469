package gateway

import (
	"context"
	"crypto/tls"
	"errors"
	"io/fs"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

const (
	contactsName   = "contacts.json" // on the serving host
	contactsSchema = "loopx_migrate_service_contacts_v1"
	// contactEvery is how often a host's calls are recorded.
	contactEvery = time.Minute
	// runningName is the target of the kernel lock that a service holds while it runs.
	runningName = "running"
)

// contacts records when each host last called, and which key it accepts. It is a separate file because a service of
// 0.4.0 must still be able to read hosts.json.
type contacts struct {
	header
	Hosts map[string]contact `json:"hosts"` // by the digest of the invitation
}

type contact struct {
	LastSeen time.Time `json:"last_seen,omitzero"`
	// Pin identifies the key that the host accepts. It is recorded when the service changes its key.
	Pin authority.Digest `json:"public_key_sha256,omitzero"`
}

func loadContacts(place authority.Place) (c contacts, err error) {
	err = readOptionalRecord(place, contactsName, contactsSchema, &c)
	if c.Hosts == nil {
		c.Hosts = map[string]contact{}
	}
	return c, err
}

func updateContacts(ctx context.Context, place authority.Place, change func(map[string]contact)) (err error) {
	lock, err := lockfile.AcquireKernel(ctx, recordPath(place, contactsName), lockWait, "loopx-migrate gateway")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	c, _ := loadContacts(place) // a damaged file starts afresh, and writeRecord refuses to replace a newer one
	c.header = header{contactsSchema, place.GoalID()}
	change(c.Hosts)
	return writeRecord(place, contactsName, c)
}

// recordContact records that a host has called, unless that was done within contactEvery.
func (g *servedGoal) recordContact(ctx context.Context, host *Host) {
	id, now := host.Invitation.String(), timestamp()
	if last, known := g.contacted.Load(id); known && now.Sub(last.(time.Time)) < contactEvery {
		return
	}
	g.contacted.Store(id, now)
	if err := updateContacts(ctx, g.place, func(hosts map[string]contact) { hosts[id] = contact{LastSeen: now} }); err != nil {
		g.Log.Warn("cannot record when a host was seen", "goal", g.place.GoalID(), "error", err)
	}
}

// Member is the most recently invited host of a name, with its last contact.
type Member struct {
	Host
	LastSeen time.Time // zero if the service has recorded no call
	// LockedOut is set if the host has joined or may still join, but has pinned a key that the service no longer uses.
	LockedOut bool
}

// Members lists the hosts that were invited to a Goal.
func Members(place authority.Place) (members []Member, err error) {
	hosts, err := LoadHosts(place)
	if err != nil || len(hosts.Hosts) == 0 {
		return nil, err
	}
	known, err := loadContacts(place)
	if err != nil {
		return nil, err
	}
	pin, err := publishedKeyDigest(place.Root())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, host := range hosts.Hosts {
		if hosts.Named(host.Name).Invitation == host.Invitation {
			c := known.Hosts[host.Invitation.String()]
			members = append(members, Member{host, c.LastSeen, host.HasAccess() && !c.Pin.IsZero() && c.Pin != pin})
		}
	}
	return members, nil
}

// Lockout names the hosts of a Goal that do not accept the service's key.
type Lockout struct {
	GoalID string
	Hosts  []string
}

// Publish records the certificate that the service presents, for later invitations. It returns
// the hosts that were invited with another key.
func Publish(ctx context.Context, root string, c tls.Certificate) (lockouts []Lockout, err error) {
	places := goalsWithRecord(root, hostsName)
	if len(places) > 0 {
		// If the previous key is unknown, there is no way to tell which hosts accept it.
		if previous, err := Pin(root); err == nil && previous != publicKeyDigest(c.Leaf) {
			for _, place := range places {
				if err := recordKeyForHosts(ctx, place, previous); err != nil {
					return nil, err
				}
			}
		}
	}
	if err := atomicfile.MkdirAll(certificatePath(root, ""), 0o700); err != nil {
		return nil, err
	}
	if err := writeIfChanged(certificatePath(root, publishedCertificateName), certificatePEM(c.Certificate[0])); err != nil {
		return nil, err
	}
	for _, place := range places {
		members, _ := Members(place) // one Goal's damaged file must not stop the others; status reports it
		lockout := Lockout{GoalID: place.GoalID()}
		for _, m := range members {
			if m.LockedOut {
				lockout.Hosts = append(lockout.Hosts, m.Name)
			}
		}
		if lockout.Hosts != nil {
			lockouts = append(lockouts, lockout)
		}
	}
	return lockouts, nil
}

// recordKeyForHosts records the service's previous key for each host that has no recorded key yet.
func recordKeyForHosts(ctx context.Context, place authority.Place, pin authority.Digest) error {
	hosts, _ := LoadHosts(place) // if the file cannot be read, every host is refused anyway
	return updateContacts(ctx, place, func(known map[string]contact) {
		for _, host := range hosts.Hosts {
			if c := known[host.Invitation.String()]; c.Pin.IsZero() {
				c.Pin = pin
				known[host.Invitation.String()] = c
			}
		}
	})
}

// holdRunningLock holds the lock by which other commands know that a service runs, until ctx ends.
// A second service of the runtime root takes it when the first has ended.
func (s *server) holdRunningLock(ctx context.Context) {
	socket, stop := s.serveStatus(ctx)
	defer stop()
	target := certificatePath(s.Root, runningName)
	repeatEvery(ctx, followEvery, func() {
		// Without the lock, status says that the service has stopped, but hosts are still served.
		if lock, err := lockfile.AcquireKernel(ctx, target, 0, runningAtSocket+socket); err == nil {
			<-ctx.Done()
			_ = lock.Release() // the process is about to end
		}
	})
}

// The states of a runtime root's service.
const (
	ServiceRunning = "running"
	ServiceStopped = "stopped"
	// ServiceUnknown means that the last service was of release 0.4.0, which does not record whether it runs.
	ServiceUnknown = "unknown"
)

// ServiceState returns the state of a runtime root's service, such as ServiceRunning.
func ServiceState(root string) string {
	if lockfile.Running(certificatePath(root, runningName)).PID != 0 {
		return ServiceRunning
	}
	if pathname.Exists(certificatePath(root, publishedCertificateName)) && !pathname.Exists(certificatePath(root, runningName)+".lock") {
		return ServiceUnknown
	}
	return ServiceStopped
}
