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
		attempt: func() (*Lock, error) { return tryMarkerLock(path) },
		holder:  func() (liveness, int) { return markerOwner(path) },
	}.acquire(ctx)
}

func markerOwner(path string) (liveness, int) {
	seen, err := openMarker(path)
	if err != nil {
		return alive, 0
	}
	defer func() { _ = seen.close() }() // it was only read
	return seen.ownerLiveness()
}

func tryMarkerLock(path string) (*Lock, error) {
	m, err := createMarker(path)
	if errors.Is(err, fs.ErrExist) {
		return nil, removeStaleMarker(path)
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
		return nil, errors.Join(err, m.removeAndClose())
	}
	if err = m.writeOwner(); err == nil && m.owner.PID == 0 {
		err = m.renew(unreadableAge) // nothing else protects this marker
	}
	if err != nil {
		return nil, errors.Join(err, m.removeAndClose(), claim.removeAndClose())
	}
	stop := keepRenewed(m, claim)
	return &Lock{
		check: func() error { return asErrLost(errors.Join(claim.checkOwnership(), m.checkOwnership())) },
		release: func() error {
			stop()
			return errors.Join(asErrLost(m.release(claim, token)), m.file.Close())
		},
	}, nil
}

// asErrLost turns the signs of a takeover into ErrLost.
func asErrLost(err error) error {
	if errors.Is(err, errReplaced) || errors.Is(err, errTaken) || errors.Is(err, errChanged) {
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
	if err := errIfTaken(system.TryPin(file.Fd())); err != nil {
		return nil, errors.Join(err, m.removeAndClose())
	}
	return m, nil
}

// writeOwner writes the owner and proves that the file is in its place: another process
// might have cleared it away before it was written.
func (m *marker) writeOwner() error {
	text, err := json.Marshal(m.owner)
	if err != nil {
		return err
	}
	if _, err := m.file.Write(text); err != nil {
		return err
	}
	if err := m.checkOwnership(); errors.Is(err, errReplaced) {
		return errTaken
	} else if err != nil {
		return err
	}
	return nil
}

// checkOwnership fails with errNotOurs unless path is the file we created, with our owner
// in it. Our open file keeps the inode from being used again, so device and inode
// say everything and no birth time is needed.
func (m *marker) checkOwnership() error {
	info, err := m.file.Stat()
	if err != nil {
		return err
	}
	ours := markerSnapshot{path: m.path, info: info, owner: m.owner, ownerValid: m.owner.PID != 0}
	return ours.checkUnchanged()
}

// removeAndClose removes the file if it is still the one we created, and closes it.
func (m *marker) removeAndClose() error {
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
	if claim.checkOwnership() == nil {
		return errors.Join(renameAndRemove(m.path, "released", m.checkOwnership), claim.removeAndClose())
	}
	if err := errors.Join(claim.removeAndClose(), m.checkOwnership()); err != nil {
		return err
	}
	return removeUnderClaim(m.path, token, "released", m.checkOwnership)
}

// removeStaleMarker clears the lock in our way if it is stale. It answers errTaken when it
// is not, and errChanged when the way may be free.
func removeStaleMarker(path string) error {
	return removeIfStale(path, errChanged, func(seen *markerSnapshot) error {
		err := removeUnderClaim(path, seen.claimToken(), "stale", seen.checkUnchanged)
		if err == nil || errors.Is(err, errReplaced) {
			return errChanged
		}
		return err
	})
}

// removeIfStale runs clear on a lock that is stale, else it answers errTaken; gone where there is none.
// Two processes of this tool can pass the claim when one of them breaks a dead claim; the pin on
// the very file lets only one go on.
func removeIfStale(path string, ifMissing error, remove func(*markerSnapshot) error) (err error) {
	seen, err := openMarker(path)
	if errors.Is(err, fs.ErrNotExist) {
		return ifMissing
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, seen.close()) }()
	if state, _ := seen.ownerLiveness(); state != dead {
		return errTaken
	}
	if err := errIfTaken(system.TryPin(seen.file.Fd())); err != nil {
		return err
	}
	return remove(seen)
}

// removeUnderClaim removes the lock at path under the claim for its token, after still
// has confirmed that it is the lock that was meant.
func removeUnderClaim(path, token, suffix string, verify func() error) error {
	claim, err := takeClaim(claimPath(path, token))
	if err != nil {
		return err
	}
	return errors.Join(renameAndRemove(path, suffix, verify), claim.removeAndClose())
}

func renameAndRemove(path, suffix string, verify func() error) error {
	aside := fmt.Sprintf("%s.%s.%s", path, suffix, uuid.NewString())
	err := verify()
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
		if err := removeStaleClaim(path); err != nil {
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
	if err := claim.writeOwner(); err != nil {
		return nil, errors.Join(err, claim.removeAndClose())
	}
	return claim, nil
}

func removeStaleClaim(path string) error {
	return removeIfStale(path, nil, func(seen *markerSnapshot) error {
		if seen.checkUnchanged() != nil {
			return errTaken
		}
		return faultio.Remove(path)
	})
}
