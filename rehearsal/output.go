package rehearsal

import (
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// CheckResultPath returns an error if the result file out already exists, or cannot be written. Call it before the
// rehearsal, so that neither the new result nor an older one is lost at the end.
func CheckResultPath(out string) error { return evidence.CheckResultPath(out, reason.FlagNames.Output) }

// Save writes the result to a new file. It never replaces an existing one.
func Save(r *Report, out string) error {
	if r == nil || out == "" {
		return omittedError("Save", "a result and a path")
	}
	return evidence.SaveResult(r, out, reason.FlagNames.Output)
}
