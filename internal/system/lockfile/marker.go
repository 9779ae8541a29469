package lockfile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"
	"uuid"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

const (
	markerSuffix = ".ts-effect.lock"
	// markerInterval is far shorter than LoopX's 25 ms, because a writer that relocks immediately leaves the lock
	// free for only a fraction of a millisecond.
	markerInterval = 3 * time.Millisecond
)

// AcquireMarker takes the marker lock of target, waiting at most wait (LoopX waits 5 s, or 30 s for the
// maintenance lock; 0 tries once). A lock whose owner is known to be dead, or that names no owner and is ten
// seconds old, is removed without waiting. The error is a *BusyError, the cause of ctx (joined with a *BusyError
// if the call had waited), ErrUnsafe, or an error of the file system. The lock is not re-entrant.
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
	defer func() { _ = seen.close() }() // the file was only read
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
	// Omit a process id that is valid only in a container: to LoopX it could look alive forever, above all id 1.
	token := unreadableToken
	if canSeeAllLockUsers(path) && os.Getpid() != 1 {
		m.owner.PID, token = int64(os.Getpid()), m.owner.Token
	}
	// Take the claim before writing the owner. While the marker is empty, LoopX respects it because it is new.
	claim, err := takeClaim(claimPath(path, token))
	if err != nil {
		return nil, errors.Join(err, m.removeAndClose())
	}
	if err = m.writeOwner(); err == nil && m.owner.PID == 0 {
		err = m.renew(unreadableAge) // only its modification time protects a marker without a process id
	}
	if err != nil {
		return nil, errors.Join(err, m.removeAndClose(), claim.removeAndClose())
	}
	stop := keepMarkerRenewed(m, claim)
	return &Lock{
		check: func() error { return asErrLost(errors.Join(claim.checkOwnership(), m.checkOwnership())) },
		release: func() error {
			stop()
			return errors.Join(asErrLost(m.release(claim, token)), m.file.Close())
		},
	}, nil
}

// asErrLost converts the errors that indicate a takeover into ErrLost.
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

// createMarker creates an empty file and pins it, so that other processes can tell that its owner is alive.
func createMarker(path string) (*marker, error) {
	file, err := faultio.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL|system.NoFollow, 0o600)
	if err != nil {
		return nil, err
	}
	m := &marker{path, owner{Token: fmt.Sprintf("%s%d:%s", tokenPrefix, os.Getpid(), uuid.NewV4().String())}, file}
	if err := errorIfLockTaken(system.TryPin(file.Fd())); err != nil {
		return nil, errors.Join(err, m.removeAndClose())
	}
	return m, nil
}

// writeOwner writes the owner record, and verifies that the file is still at its path: another process might have
// removed it while it was empty.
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

// checkOwnership fails with errReplaced unless path is still the file that this process created, with the same
// owner record. The open file keeps its inode from being reused, so comparing device and inode is enough and no
// birth time is needed.
func (m *marker) checkOwnership() error {
	info, err := m.file.Stat()
	if err != nil {
		return err
	}
	ours := markerSnapshot{path: m.path, info: info, owner: m.owner, ownerValid: m.owner.PID != 0}
	return ours.checkUnchanged()
}

// removeAndClose removes the file if it is still the one that this process created, and closes it.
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

// release removes the lock file. It holds the claim and renames the file first, so that it can never remove the
// lock of the next owner.
func (m *marker) release(claim *marker, token string) error {
	if claim.checkOwnership() == nil {
		return errors.Join(renameAndRemove(m.path, "released", m.checkOwnership), claim.removeAndClose())
	}
	if err := errors.Join(claim.removeAndClose(), m.checkOwnership()); err != nil {
		return err
	}
	return claimAndRemoveLock(m.path, token, "released", m.checkOwnership)
}

// removeStaleMarker removes another process's marker if it is stale. It returns errTaken if the marker is not
// stale, and errChanged if the lock may be free now.
func removeStaleMarker(path string) error {
	return removeIfStale(path, errChanged, func(seen *markerSnapshot) error {
		err := claimAndRemoveLock(path, seen.claimToken(), "stale", seen.checkUnchanged)
		if err == nil && seen.hasAbandonmentNotice() {
			_ = faultio.Remove(seen.abandonmentNoticePath()) // if it stays, it names a token that is never used again
		}
		if err == nil || errors.Is(err, errReplaced) {
			return errChanged
		}
		return err
	})
}

// removeIfStale calls remove if the lock file at path is stale. It returns errTaken if the file is not stale, and
// ifMissing if there is none. Two processes of this program can both get past the claim when one of them removes a
// stale claim, so the stale file itself is pinned, which lets only one of them continue.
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
	if err := errorIfLockTaken(system.TryPin(seen.file.Fd())); err != nil {
		return err
	}
	return remove(seen)
}

// claimAndRemoveLock takes the claim for token and removes the lock at path, after verify has confirmed that it is
// still the expected lock.
func claimAndRemoveLock(path, token, suffix string, verify func() error) error {
	claim, err := takeClaim(claimPath(path, token))
	if err != nil {
		return err
	}
	return errors.Join(renameAndRemove(path, suffix, verify), claim.removeAndClose())
}

func renameAndRemove(path, suffix string, verify func() error) error {
	aside := fmt.Sprintf("%s.%s.%s", path, suffix, uuid.NewV4().String())
	err := verify()
	if err == nil {
		err = faultio.Rename(path, aside)
	}
	if err == nil {
		err = faultio.Remove(aside)
	}
	return err
}

// takeClaim creates a claim file, which gives the right to remove a marker. It removes a dead process's claim
// once, and returns errTaken for a live one. Claims are not flushed: they only order live processes, so none has
// to survive a power loss.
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
