package rehearsal

import (
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// refuseWithoutLoopX returns the refusal of a strict rehearsal for which chooseLoopX has chosen none.
func refuseWithoutLoopX(source *cutover.Flow, names reason.OptionNames) error {
	why := "no LoopX was found"
	remedy := "put LoopX on PATH, or name its program with `" + names.LoopX + "`"
	switch {
	case source.LoopX.SkipCheck:
		why = "its checks are switched off"
		remedy = "omit `" + names.SkipLoopXCheck + "`"
	case source.LoopX.Program == loopx.None:
		why = names.LoopX + " is none"
		remedy = "name LoopX's program with `" + names.LoopX + "`"
	case source.Registration.Path == "":
		why = "the Goal was opened without a registry, which LoopX needs"
		remedy = "name the Goal's registry with `" + names.Registry + "`"
	}
	gap := evidence.NotChecked{What: notchecked.LoopX, Why: why, Kind: evidence.UncheckedLoopX, Required: true}
	refusal := failure.Refuse(failure.KindRefused, "rehearsal_incomplete", "a strict rehearsal must run LoopX, but %s", why).
		WithRemedy(remedy)
	return findings.GapError{Refusal: refusal, Gaps: []evidence.NotChecked{gap}}
}
