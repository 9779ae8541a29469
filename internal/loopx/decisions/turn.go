package decisions

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// turnParts are the parts that determine whether an agent gets a turn. The prose is not one of them.
var turnParts = []string{partPolicy, partGate, partCadence}

// ErrArrivedLate says that LoopX read this host's files before the owner's newest decisions were in them.
var ErrArrivedLate = errors.New("they arrived while the command was running; run it again")

// installationBound exceeds the longest time that an installation can wait for its locks.
const installationBound = 30 * time.Second

// ConfirmInForce fails unless the owner's stop, settings, gate and cadence are in force, and were so
// when LoopX read them at readAt. It installs what is missing, so that the next command finds it.
func (h Host) ConfirmInForce(ctx context.Context, u Update, readAt time.Time) error {
	r, err := h.newSyncRound(u, false)
	if err != nil {
		return err
	}
	r.syncParts(ctx)
	if err := r.findInstallError(nil); err != nil {
		return err
	}
	if r.partsNeededForTurnDiffer() {
		return cmp.Or(h.Enforce(ctx, u), ErrArrivedLate)
	}
	if !h.InstalledAt().Before(readAt) {
		return ErrArrivedLate
	}
	return nil
}

// Enforce calls Install, but fails only if the policy, the gate or the cadence is not in force afterwards.
func (h Host) Enforce(ctx context.Context, u Update) error {
	failed := h.Install(ctx, u)
	r, err := h.newSyncRound(u, false)
	if err != nil {
		return err
	}
	r.syncParts(ctx)
	if err := r.findInstallError(nil); err != nil || !r.partsNeededForTurnDiffer() {
		return err
	}
	return cmp.Or(failed, errors.New("another program keeps changing them"))
}

func (r *syncRound) partsNeededForTurnDiffer() bool {
	return slices.ContainsFunc(r.differingParts, func(part string) bool { return slices.Contains(turnParts, part) })
}

// findInstallError returns why one of the turnParts cannot be installed, or nil. failures has an earlier installation's
// errors by part; they count only if the part still differs.
func (r *syncRound) findInstallError(failures map[string]string) error {
	sent := map[string]bool{partPolicy: r.Set.Policy != "", partGate: r.Set.History != nil, partCadence: r.Set.Cadence != nil}
	for _, part := range turnParts {
		why := r.Failures[part]
		if why == "" && slices.Contains(r.differingParts, part) {
			why = failures[part]
		}
		if !sent[part] {
			why = "the serving host does not send it"
			if i := slices.IndexFunc(r.Set.Withheld, func(w Withheld) bool { return w.Name == part }); i >= 0 {
				why = r.Set.Withheld[i].Reason
			}
		}
		if why != "" {
			return errors.New("the " + part + ": " + why)
		}
	}
	return nil
}

// InstalledAt returns when one of the turnParts was last changed on this host. During an installation, the time is in
// the future.
func (h Host) InstalledAt() time.Time {
	info, err := os.Stat(h.Stamp)
	if err != nil || time.Until(info.ModTime()) > installationBound { // the clock was set back
		return time.Time{}
	}
	return info.ModTime()
}

// markInstallInProgress tells other processes, through the time of the Stamp file, that the turnParts are changing. end
// records that the change is complete. Setting a file's time works even on a full disk.
func (h Host) markInstallInProgress() (end func() error, err error) {
	if h.Stamp == "" {
		return func() error { return nil }, nil
	}
	return func() error { return touch(h.Stamp, time.Now()) }, touch(h.Stamp, time.Now().Add(installationBound))
}

func touch(path string, to time.Time) error {
	file, err := system.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(system.Touch(file.Fd(), to), file.Close())
}
