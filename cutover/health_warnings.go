package cutover

import (
	"context"
	"errors"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// findStatusWarnings returns the warnings that status shows for a Goal in a journal or database. They report
// work that was written to the Markdown files instead of the store, and obstacles to a rollback.
func findStatusWarnings(ctx context.Context, g *side.Goal, seen Seen, head authority.Head) []hold.Hold {
	m := seen.Snapshot.Manifest
	if m != nil && m.Intent != nil {
		return nil // a command may be replacing the files
	}
	found := side.StrayWork(ctx, g, seen.Authority(), head)
	for i := range found {
		other, foreign := errors.AsType[*hold.Refusal](side.OtherProject(g, m))
		switch stray := &found[i]; {
		case foreign:
			stray.Local = other.Err.Error()
			stray.Detail = "the store of this Goal id was made from another project's state file, and LoopX's next write here replaces this project's Todos. " +
				"To keep them, give this Goal another id in its registry"
		case isStateFileMalformed(g): // neither LoopX nor the project command overwrites such a file
			stray.Detail += ". To keep it, add it with loopx todo add"
		case side.FilesAreNewer(g, m, authority.DigestOf(head.Projection)):
			stray.Detail += ". LoopX's next write discards it. To keep it, run rollback: the store is as it was imported, so the newer files stay"
		default:
			stray.Detail += ". LoopX's next write discards it. To keep it, copy the state file now and repeat the work with a current LoopX. Then, or to discard it, run `loopx-migrate project --confirm` and delete added rows that remain"
		}
	}
	if found != nil {
		found = append(findCommitsThatOnlyStateFileShows(g, head), found...)
	}
	return append(found, findRollbackObstacles(g, m)...)
}

// findCommitsThatOnlyStateFileShows returns a warning if the state file was rendered from a later commit of
// this database than the database now has. That happens when a file sync tool replaces the database with an
// older copy. The check relies on a database's revisions having the form IDENTITY:CURSOR.
func findCommitsThatOnlyStateFileShows(g *side.Goal, head authority.Head) []hold.Hold {
	store, isDatabase := strings.CutSuffix(string(head.Revision), ":"+head.Cursor.String())
	state, _ := legacy.ReadState(g.Registration.StateFile) // a file that cannot be read shows nothing
	marks, _ := legacy.Watermarks(state)
	for _, mark := range marks {
		text, same := strings.CutPrefix(string(mark.Revision), store+":")
		if shown, err := authority.ParseCursor(text); isDatabase && same && err == nil && shown > head.Cursor {
			return []hold.Hold{{Code: hold.CommitsMissing, Record: "state_file", Detail: "the store has lost commits: the state file shows it at cursor " + shown.String() +
				", and it ends at " + head.Cursor.String() + ". Before agents write again, put back a newer copy if there is one, such as a sync tool's conflict copy beside the database"}}
		}
	}
	return nil
}

// isStateFileMalformed reports whether the state file has a syntax that LoopX refuses.
func isStateFileMalformed(g *side.Goal) bool {
	state, err := legacy.ReadState(g.Registration.StateFile)
	if err == nil {
		_, err = legacy.Parse(state).Read(legacy.Later)
	}
	_, is := errors.AsType[*legacy.SyntaxError](err)
	return is
}

// warningsDespiteStateFileError returns the warnings that do not depend on the state file, or err if
// there are none.
func warningsDespiteStateFileError(g *side.Goal, seen Seen, err error) (*Displayed, error) {
	found := findRollbackObstacles(g, seen.Snapshot.Manifest)
	if limit, is := errors.AsType[*system.LimitError](err); is {
		found = append(found, hold.Hold{Code: "file_too_large", Record: "state_file", Detail: "the state file was not checked: it " + limit.Error()})
	}
	if found == nil {
		return nil, err
	}
	return &Displayed{Remarks: found}, nil
}

func findRollbackObstacles(g *side.Goal, m *manifest.Manifest) []hold.Hold {
	if m == nil || m.Phase != manifest.PhasePromoted || m.Final() {
		return nil
	}
	holds := side.OtherMount(g, m)
	for i := range holds {
		holds[i].Detail = "rollback is blocked: " + holds[i].Detail
	}
	return holds
}
