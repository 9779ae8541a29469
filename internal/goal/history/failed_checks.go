package history

import (
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A failed check by LoopX is stored as an outcome of its own, because the move's outcome is written before the check.
// Earlier releases take it for a refused command.
const (
	checkCommand  = "check"
	factMigration = "checked_migration"
	factMove      = "checked_move"
	factRelease   = "loopx"
)

// checkFailed is the reason code of a failed check.
const checkFailed = "loopx_check_failed"

// FailedCheck records that LoopX could not use a Goal.
type FailedCheck struct {
	MigrationID string
	// Move is Migration or Rollback for the check with which that move ended, and "" for a later one.
	Move      string
	Release   string // of LoopX; "" if it is unknown
	Principal string
	At        time.Time
}

// Store saves the check. Of those that differ only in their time, the first is kept.
func (c FailedCheck) Store(folder *manifest.Folder, goal string) error {
	facts := map[string]string{factMigration: c.MigrationID, factMove: c.Move, factRelease: c.Release}
	command := manifest.Command{Kind: checkCommand, Principal: c.Principal, GoalID: goal, Arguments: facts}
	fingerprint, err := command.Fingerprint()
	if err != nil {
		return err
	}
	command.OperationID = "check-" + fingerprint.String()[:16]
	return folder.StoreOutcome(command, manifest.Outcome{
		SchemaVersion: manifest.OutcomeSchema,
		Command:       checkCommand,
		OperationID:   command.OperationID,
		Principal:     c.Principal,
		GoalID:        goal,
		Fingerprint:   fingerprint,
		Exit:          int(failure.KindRefused), // the format cannot store the check's own status
		ReasonCode:    checkFailed,
		Sentence:      "LoopX could not use the Goal", // its own words may have a path or a Todo's text
		Facts:         facts,
		At:            c.At,
	})
}

// AsFailedCheck returns the check that an outcome records, if it records one.
func AsFailedCheck(o manifest.Outcome) (FailedCheck, bool) {
	return FailedCheck{
		MigrationID: o.Facts[factMigration],
		Move:        o.Facts[factMove],
		Release:     o.Facts[factRelease],
		Principal:   o.Principal,
		At:          o.At,
	}, o.Command == checkCommand
}

// FindFailedCheck returns the first failed check with the given MigrationID and Move, or nil.
func FindFailedCheck(outcomes []manifest.Outcome, migration, move string) *FailedCheck {
	for _, o := range outcomes {
		if c, is := AsFailedCheck(o); is && c.MigrationID == migration && c.Move == move {
			return &c
		}
	}
	return nil
}

// addFailedChecks gives a move whose check failed that reason, and adds an entry for each later check that failed.
func (r Records) addFailedChecks(all []Attempt) []Attempt {
	for i, a := range all {
		if a.Result == Done && FindFailedCheck(r.Outcomes, a.MigrationID, a.Action) != nil {
			all[i].ReasonCode = checkFailed
		}
	}
	for _, o := range r.Outcomes {
		if c, is := AsFailedCheck(o); is && c.Move == "" {
			a := Attempt{At: c.At, Action: checkCommand, Principal: c.Principal, Result: Failed, ReasonCode: checkFailed}
			all = append(all, a)
		}
	}
	return all
}
