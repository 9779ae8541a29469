package cutover

import (
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// warnOfReplacedEdits adds a warning for each edit of the state file that an interrupted rollback or export has
// overwritten.
func (r *run) warnOfReplacedEdits() {
	for _, path := range r.g.ListReplacedEdits(r.m) {
		extract := cmdline.Shell([]string{"jq", "-r", ".state_base64", path}) + " | base64 -d"
		text := "the state file was edited during the interruption, and that edit has been overwritten. " +
			"To see the edited file, run `" + extract + "`"
		r.notes = append(r.notes, Note{human.WarningLabel, text})
	}
}
