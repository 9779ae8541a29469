// Package moment lets a command that takes no lock read a Goal while another command may move it.
//
// Facts from before and after a step of a move, taken together, look like a lost or damaged store. A reading
// therefore counts only if the Goal is at the same moment when it ends as when it began. A moment ends when a command
// begins, or takes a step. It does not end with an agent's commit, or with a batch of import --follow.
package moment

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Moment is how far the commands that change a Goal had come at one time.
type Moment struct {
	place authority.Place
	stage stage
	// lastLock identifies the last command, and so reveals one whose changes were undone. It is empty if unknown.
	lastLock string
	running  lockfile.Holder
	attempt  int
	isKept   bool
}

// stage has the facts that a command's steps change.
type stage struct {
	selector                string
	writerFence             fence.WriterFence
	hasJournal, hasDatabase bool

	migration, intent string
	phase             manifest.Phase
	steps             int

	transfer, transferState string
}

// Note returns the Goal's present moment. It opens no store.
func Note(place authority.Place) *Moment {
	return &Moment{place: place, lastLock: readLastLock(place), running: findRunning(place), stage: readStage(place)}
}

// readStage treats an unreadable record as absent. The reader reports it.
func readStage(place authority.Place) stage {
	s := stage{
		selector:    string(fence.ReadSelector(place).Text),
		writerFence: fence.ReadWriterFence(place),
		hasJournal:  pathname.Exists(place.Journal()),
		hasDatabase: pathname.Exists(place.Database()),
	}
	folder := manifest.Open(place)
	if snapshot, err := folder.Load(); err == nil && snapshot.Manifest != nil {
		m := snapshot.Manifest
		s.migration, s.phase, s.steps = m.MigrationID, m.Phase, len(m.Steps)
		if m.Intent != nil {
			s.intent = m.Intent.OperationID
		}
	}
	if open, _ := transferlog.Open(folder); open != nil {
		s.transfer, s.transferState = open.ID, open.State
	}
	return s
}

func readLastLock(place authority.Place) string {
	return unlessFollower(lockfile.LastHolder(manifest.Open(place).OperatorLock())).LockID
}

// FindCommand returns the holder of a Goal's operator lock and the name of its command, or zero values.
func FindCommand(folder *manifest.Folder) (holder lockfile.Holder, name string) {
	holder = lockfile.Running(folder.OperatorLock())
	return holder, nameCommand(holder)
}

func findRunning(place authority.Place) lockfile.Holder {
	holder, _ := FindCommand(manifest.Open(place))
	return unlessFollower(holder)
}

// unlessFollower ignores import --follow, which takes the operator lock for each batch.
func unlessFollower(holder lockfile.Holder) lockfile.Holder {
	if nameCommand(holder) == "follow" {
		return lockfile.Holder{}
	}
	return holder
}

func nameCommand(holder lockfile.Holder) string {
	return strings.TrimPrefix(holder.Operation, "loopx-migrate ")
}

func (m *Moment) hasPassed() bool {
	if readStage(m.place) != m.stage {
		return true
	}
	lock := readLastLock(m.place)
	return lock != "" && lock != m.lastLock
}

// CheckQuiet returns source_busy if a command was running at the moment, or the moment has passed. A fault that a
// reader has found may then be that command's work in progress. A command that was killed is not running.
func (m *Moment) CheckQuiet() error {
	if m.running.PID != 0 || m.hasPassed() {
		return m.busyError()
	}
	return nil
}

// Explain returns source_busy if another command may have caused a reader's error, and otherwise nil.
func (m *Moment) Explain(err error) error {
	if err == nil {
		return nil
	}
	if cause := failure.AsRefusal(err); cause.Kind == failure.KindUsage || slices.Contains(readersOwnFaults, cause.Reason) {
		return nil
	}
	return m.CheckQuiet()
}

// readersOwnFaults are the reason codes that concern a reader's process or destination.
var readersOwnFaults = []string{
	"interrupted", "timeout", "permission_denied",
	"folder_missing", "archive_exists", "backup_unwritable", "no_space", "copy_unfinished",
}

func (m *Moment) busyError() error {
	if running := findRunning(m.place); running.PID != 0 {
		return failure.Refuse(failure.KindUnreachable, "source_busy", "the command %s is running on this Goal, as process %d",
			nameCommand(running), running.PID).WithRemedy("wait until that process has finished")
	}
	return failure.Refuse(failure.KindUnreachable, "source_busy", "another command changed the Goal while it was read").
		WithRemedy("wait until no other command runs on the Goal")
}
