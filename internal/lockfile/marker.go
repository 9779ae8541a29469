package lockfile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/google/uuid"

	"github.com/loopx-project/loopx-migrate/internal/faultio"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

const (
	markerSuffix = ".ts-effect.lock"
	// Far shorter than LoopX's 25 ms: a writer that takes the lock again as soon as it gave
	// it up leaves it free for a fraction of a millisecond.
	markerInterval = 3 * time.Millisecond
)

// AcquireMarker takes the marker lock of target, waiting at most wait (LoopX: 5 s,
// 30 s for the maintenance lock; 0 asks once). A lock whose owner is proved dead, or that
// names none and is ten seconds old, is cleared away at no cost of time. Errors are
// *BusyError, the cause of ctx (joined with a *BusyError once it waited), ErrUnsafe,
// or what the file system said. It is not re-entrant.
func AcquireMarker(ctx context.Context, target string, wait time.Duration) (*Lock, error) {
	path := target + markerSuffix
	return waiter{
		family: Marker, target: target, wait: wait, interval: markerInterval,
		attempt: func() (*Lock, error) { return tryMarker(path) },
		holder:  func() (liveness, int) { return markerHolder(path) },
	}.acquire(ctx)
}

func markerHolder(path string) (liveness, int) {
	seen, err := sight(path)
	if err != nil {
		return alive, 0
	}
	defer func() { _ = seen.close() }() // it was only read
	return seen.judge()
}

func tryMarker(path string) (*Lock, error) {
	m, err := createMarker(path)
	if errors.Is(err, fs.ErrExist) {
		return nil, contest(path)
	}
	if err != nil {
		return nil, err
	}
	// A container's process id, 1 above all, could look alive to LoopX for ever.
	token := unreadableToken
	if sharesPIDs(path) && os.Getpid() != 1 {
		m.owner.PID, token = int64(os.Getpid()), m.owner.Token
	}
	// The claim comes first: while the marker is empty, its age protects it.
	claim, err := takeClaim(claimPath(path, token))
	if err != nil {
		return nil, errors.Join(err, m.withdraw())
	}
	if err = m.sign(); err == nil && m.owner.PID == 0 {
		err = m.renew(unreadableAge) // nothing else protects this marker
	}
	if err != nil {
		return nil, errors.Join(err, m.withdraw(), claim.withdraw())
	}
	stop := keepRenewed(m, claim)
	return &Lock{
		check: func() error { return lost(errors.Join(claim.check(), m.check())) },
		release: func() error {
			stop()
			return errors.Join(lost(m.release(claim, token)), m.file.Close())
		},
	}, nil
}

// lost turns the signs of a takeover into ErrLost.
func lost(err error) error {
	if errors.Is(err, errNotOurs) || errors.Is(err, errTaken) || errors.Is(err, errChanged) {
		return ErrLost
	}
	return err
}

// marker is a lock file or a claim that this process created.
type marker struct {
	path  string
	owner owner
	file  *faultio.File
}

// createMarker makes an empty file and pins it.
func createMarker(path string) (*marker, error) {
	file, err := faultio.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL|system.NoFollow, 0o600)
	if err != nil {
		return nil, err
	}
	m := &marker{path, owner{Token: fmt.Sprintf("%s%d:%s", tokenPrefix, os.Getpid(), uuid.NewString())}, file}
	if err := granted(system.TryPin(file.Fd())); err != nil {
		return nil, errors.Join(err, m.withdraw())
	}
	return m, nil
}

// sign writes the owner and proves that the file is in its place: another process
// might have cleared it away before it was written.
func (m *marker) sign() error {
	text, err := json.Marshal(m.owner)
	if err != nil {
		return err
	}
	if _, err := m.file.Write(text); err != nil {
		return err
	}
	if err := m.check(); errors.Is(err, errNotOurs) {
		return errTaken
	} else if err != nil {
		return err
	}
	return nil
}

// check fails with errNotOurs unless path is the file we created, with our owner
// in it. Our open file keeps the inode from being used again, so device and inode
// say everything and no birth time is needed.
func (m *marker) check() error {
	info, err := m.file.Stat()
	if err != nil {
		return err
	}
	ours := sighting{path: m.path, info: info, owner: m.owner, readable: m.owner.PID != 0}
	return ours.same()
}

// withdraw removes the file if it is still the one we created, and closes it.
func (m *marker) withdraw() error {
	ours, err := m.file.Stat()
	var there fs.FileInfo
	if err == nil {
		there, err = os.Lstat(m.path)
	}
	if err == nil && os.SameFile(ours, there) {
		err = faultio.Remove(m.path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return errors.Join(err, m.file.Close())
}

// release removes the lock by way of a claim and a second name, so that at no
// moment a successor's lock can be hit.
func (m *marker) release(claim *marker, token string) error {
	if claim.check() == nil {
		return errors.Join(retire(m.path, "released", m.check), claim.withdraw())
	}
	if err := errors.Join(claim.withdraw(), m.check()); err != nil {
		return err
	}
	return clearAway(m.path, token, "released", m.check)
}

// contest clears the lock in our way if it is stale. It answers errTaken when it
// is not, and errChanged when the way may be free.
func contest(path string) error {
	return overStale(path, errChanged, func(seen *sighting) error {
		err := clearAway(path, seen.claimToken(), "stale", seen.same)
		if err == nil || errors.Is(err, errNotOurs) {
			return errChanged
		}
		return err
	})
}

// overStale runs clear on a lock that is stale, else it answers errTaken; gone where there is none.
// Two processes of this tool can pass the claim when one of them breaks a dead claim; the pin on
// the very file lets only one go on.
func overStale(path string, gone error, clear func(*sighting) error) (err error) {
	seen, err := sight(path)
	if errors.Is(err, fs.ErrNotExist) {
		return gone
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, seen.close()) }()
	if state, _ := seen.judge(); state != dead {
		return errTaken
	}
	if err := granted(system.TryPin(seen.file.Fd())); err != nil {
		return err
	}
	return clear(seen)
}

// clearAway removes the lock at path under the claim for its token, after still
// has confirmed that it is the lock that was meant.
func clearAway(path, token, suffix string, still func() error) error {
	claim, err := takeClaim(claimPath(path, token))
	if err != nil {
		return err
	}
	return errors.Join(retire(path, suffix, still), claim.withdraw())
}

func retire(path, suffix string, still func() error) error {
	aside := fmt.Sprintf("%s.%s.%s", path, suffix, uuid.NewString())
	err := still()
	if err == nil {
		err = faultio.Rename(path, aside)
	}
	if err == nil {
		err = faultio.Remove(aside)
	}
	return err
}

// takeClaim creates a claim. That of a dead process is removed once; a live one is errTaken.
// Claims are not flushed: they order live processes, and none survives a power cut.
func takeClaim(path string) (*marker, error) {
	claim, err := createMarker(path)
	if errors.Is(err, fs.ErrExist) {
		if err := breakClaim(path); err != nil {
			return nil, err
		}
		claim, err = createMarker(path)
	}
	if errors.Is(err, fs.ErrExist) {
		return nil, errTaken
	}
	if err != nil {
		return nil, err
	}
	if err := claim.sign(); err != nil {
		return nil, errors.Join(err, claim.withdraw())
	}
	return claim, nil
}

func breakClaim(path string) error {
	return overStale(path, nil, func(seen *sighting) error {
		if seen.same() != nil {
			return errTaken
		}
		return faultio.Remove(path)
	})
}
