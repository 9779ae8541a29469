package findings

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
)

// blame says what is at fault for a difference, and what to do about it.
type blame struct{ culprit, remedy string }

const (
	reportIt    = "do not migrate, and report this screen to the maintainers of loopx-migrate"
	changeLoopX = "do not migrate with this LoopX: install another release, or correct this one"

	withoutMarkdownArm = "for a move between stores, rehearse without the Markdown arm"
)

// ReleaseField is the field of a difference whose cause is that LoopX's release is too old.
const ReleaseField = "release"

func (f finding) blame(source authority.Kind) blame {
	hasMarkdown := slices.Contains(f.check.Arms, "legacy")
	switch {
	case f.hasKnownCause():
		return f.cause
	case f.isChangedPolicy():
		return blame{"nothing, if LoopX has changed this policy on purpose",
			"upgrade loopx-migrate, or accept the change with a rehearsal that is not strict"}
	case f.check.Check == "loopx_hook" && f.Field == ReleaseField:
		return blame{"LoopX: this release is too old for PostgreSQL",
			"install LoopX 2, or rehearse without the postgresql arm"}
	case f.check.Check == "loopx_hook":
		return blame{"the hook of loopx-migrate, which does not fit this LoopX",
			"upgrade loopx-migrate, or install a LoopX that this release supports"}
	case f.check.By == "gateway":
		return blame{"the gateway of loopx-migrate", reportIt}
	case f.inStoreCode():
		return f.blameLoopX("its store code breaks the store contract")
	case f.failsOnlyIfStrict() && f.Arm == "":
		return blame{"LoopX: it answers differently from Markdown and from a store, but no data differs",
			"correct this LoopX, or accept the change with a rehearsal that is not strict"}
	case f.check.By == "loopx" && hasMarkdown && f.Arm == "" && source != authority.KindLegacy:
		return blame{"not known: LoopX answers differently from the rendered Markdown files",
			"do not export to Markdown yet; " + withoutMarkdownArm}
	case f.check.By == "loopx" && hasMarkdown && f.Arm == "":
		return blame{"not known: LoopX answers differently after the move",
			"do not migrate yet: check whether a hold that `cutover` previews explains the difference"}
	case f.check.Check == CheckRefusals:
		return f.blameLoopX("it handles this request wrongly")
	case f.command() != "":
		return f.blameLoopX("this command has the wrong effect")
	case f.check.By == "loopx":
		return f.blameLoopX("one of its commands gave a wrong answer")
	case f.Arm == "legacy":
		return blame{"loopx-migrate: its Markdown files differ from all stores", reportIt}
	case f.Arm != "":
		return blame{"the store of arm " + storename.ForPeople(f.Arm) + ", as loopx-migrate writes and reads it", reportIt}
	}
	return blame{"one of these arms, as loopx-migrate writes and reads them; LoopX had no part", reportIt}
}

// Diff returns the short diff for the most informative difference, or "" if its check made none.
func Diff(r *evidence.Rehearsal) string {
	all := rankFindings(r.Verdicts)
	if len(all) == 0 {
		return ""
	}
	return all[0].check.Diff
}
