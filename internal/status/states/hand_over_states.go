package states

import (
	"cmp"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
)

const commandRestore = "restore"

// statesOfRestoreOrHandOver returns the states of a Goal that was handed over, or whose restore or
// hand-over is unfinished. The values of Position.transfer are defined in package transferlog.
func statesOfRestoreOrHandOver() []Row {
	return []Row{
		{ID: RowRestoreInterrupted, Name: "restore interrupted",
			Means:     "a restore from a backup was interrupted",
			Ways:      "`resume`",
			applies:   func(p Position) bool { return p.transfer == "restoring" },
			nextSteps: func(Position) []NextStep { return []NextStep{newNextStep(request.CommandResume, authority.KindSQLite)} }},
		{ID: "hand_over_revived", Name: "handed over, and writable again",
			Means:   "the Goal was handed over in a backup, but its store takes writes again; if that backup was restored, there are two copies",
			Ways:    "`abort`, accepting the hold",
			applies: func(p Position) bool { return p.transfer == "handed_over" && p.confirmedWritable() },
			nextSteps: func(p Position) []NextStep {
				need := "stop the agents here, and make sure that no other machine has the Goal"
				return []NextStep{newNextStep(request.CommandAbort, p.A.Kind).withPrerequisite(need)}
			}},
		{ID: "handed_over", Name: "handed over",
			Means:   "the Goal was handed over in a backup, and no longer runs here",
			Ways:    "`restore` the backup that hands the Goal back; or `abort`, accepting the hold",
			applies: func(p Position) bool { return p.transfer == "handed_over" },
			nextSteps: func(p Position) []NextStep {
				return []NextStep{newNextStep(request.CommandAbort, p.A.Kind).withPrerequisite("make sure that no other machine has the Goal; to move it back from one, use restore")}
			}},
		{ID: RowHandOverInterrupted, Name: "hand-over interrupted",
			Means:   "a hand-over, or its abort, was interrupted",
			Ways:    "`resume` or `abort`",
			applies: func(p Position) bool { return p.transfer != "" },
			nextSteps: func(p Position) []NextStep {
				if p.transfer == "taking_back" {
					return []NextStep{newNextStep(request.CommandResume, p.A.Kind)}
				}
				staysIn := cmp.Or(p.authorityStore().Kind, p.A.Kind) // before the freeze, A is a migration's source
				return []NextStep{newNextStep(request.CommandResume, ""), newNextStep(request.CommandAbort, staysIn)}
			}},
	}
}
