package rehearsal

import (
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure/reason"
	"github.com/loopx-project/loopx-migrate/internal/verify/resultfile"
)

// CheckResultPath returns an error if the result file out already exists, or cannot be written. Call it before the
// rehearsal, so that neither the new result nor an older one is lost at the end.
func CheckResultPath(out string) error { return resultfile.CheckPath(out, reason.FlagNames.Output) }

// Save writes the result to a new file. It never replaces an existing one.
func Save(r *evidence.Rehearsal, out string) error {
	if r == nil || out == "" {
		return omittedError("Save", "a result and a path")
	}
	return resultfile.Save(r, out, reason.FlagNames.Output)
}
