package cutover

import (
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/recovery/transfer/record"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// restoreOrHandOverState returns the state of the Goal's open restore or hand-over, or "" if there
// is none.
func (f *Flow) restoreOrHandOverState() (string, error) {
	open, err := record.Open(f.Folder)
	if open == nil {
		return "", err
	}
	return open.State, nil
}

// checkNoOpenRestoreOrHandOver refuses a command that could unfence or move a store while a restore
// or a hand-over is open.
func (f *Flow) checkNoOpenRestoreOrHandOver(r Request) error {
	allowed := []string{"restore", "export", CommandResume, CommandAbort, CommandGrant, CommandRevoke}
	if !r.WithoutRecord && slices.Contains(allowed, r.Command) {
		return nil
	}
	open, err := record.Open(f.Folder)
	if open == nil {
		return err
	}
	isPlainAdopt := r.Command == CommandAdopt && r.To.Kind == "" && !r.Detach && !r.TakeLead
	if isPlainAdopt && open.State == record.HandedOver {
		return nil // adopt may close a server that was given up, and refuses anything else itself
	}
	return open.Refusal()
}

// hasHandedOverSinceTakeover reports whether the Goal has been on another machine since this runtime root last took
// ownership from the root with this id. That root may then have taken it back, which is no sign of a restored server.
func (f *Flow) hasHandedOverSinceTakeover(from string) bool {
	outcomes, _ := f.Folder.Outcomes() // manifest verify reports those that cannot be read
	var tookOver time.Time
	for _, o := range outcomes {
		if o.Facts[manifest.FactPreviousOwner] == from {
			tookOver = o.At
		}
	}
	return slices.ContainsFunc(record.History(f.Folder), func(r *record.Record) bool {
		return r.State == record.Returned && r.At.After(tookOver)
	})
}
