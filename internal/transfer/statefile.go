package transfer

import (
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/backup"
	"github.com/loopx-project/loopx-migrate/internal/parts"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/registry"
	"github.com/loopx-project/loopx-migrate/legacy"
)

const partProse = "prose"

// blankState is the state file of a Goal whose backup has none.
const blankState = `---
status: active
owner_mode: goal
---

# Active Goal State

## User Todo / Owner Review Reading Queue

## Agent Todo

`

// locateStateFile takes the state file that this host's registries name. A backup may name only
// one in a folder that LoopX keeps for this Goal: anything else could be a script or an agent's instructions.
func (x *restore) locateStateFile() error {
	at, id := x.f.Registration, x.goal.ID
	known := x.here.anyEntry()
	if away := x.here.handedOver; known == nil && away != nil && pathname.Same(away.Registry, at.Path) {
		known, _ = registry.ParseObject([]byte(away.Entry)) // it was parsed before it was recorded
	}
	if named := known.Text("state_file"); named != "" {
		if rest, inside := backup.Below(known.Text("repo"), named); inside {
			named = rest
		}
		if x.stateFile = pathname.Resolve(named, at.Project); !pathname.Within(x.stateFile, at.Project) {
			return hold.Refuse(hold.KindRefused, hold.StateOutside, "the project's registry names a state file outside the project")
		}
		return nil
	}
	rest, _ := backup.Below(x.goal.Project, x.goal.StateFile)
	folder, name := path.Split(rest)
	usual := slices.ContainsFunc(parts.Copied(), func(p parts.File) bool { return p.Name == parts.Notes.Name && folder == p.Path(id)+"/" })
	if !usual || path.Ext(name) != ".md" || !filepath.IsLocal(name) {
		if rest = parts.Notes.Path(id) + "/ACTIVE_GOAL_STATE.md"; x.goal.StateFile != "" {
			x.note("State file", "moves to "+rest+", since a backup may not choose another place")
		}
	}
	if x.stateFile = filepath.Join(at.Project, filepath.FromSlash(rest)); linked(at.Project, x.stateFile) {
		return hold.Refuse(hold.KindRefused, hold.StateOutside, "a link is in the way of the state file %s", rest)
	}
	return nil
}

// chooseState judges the prose. x.state stays nil if the state file is not to be written.
func (x *restore) chooseState(ctx context.Context) error {
	here, take := x.here.state, x.backupState != nil
	if here == nil {
		x.found(partProse, missing, difference{})
	} else if take {
		o, d := x.compareProse(ctx)
		if take = x.found(partProse, o, d) || o == equal && x.isHandOver() && !x.keepsStore; !take && o != equal {
			x.declined[filepath.Base(x.stateFile)] = x.backupState
		}
	}
	switch {
	case take:
		x.state = x.backupState
	case here == nil:
		x.state = []byte(blankState)
	case x.keepsStore:
		return nil
	default:
		x.state = here
	}
	x.holdLostTodos(ctx)
	known, err := x.declarations()
	if err != nil {
		return err
	}
	_, err = legacy.Display(x.state, x.head, "preview", known)
	if render, is := errors.AsType[*legacy.RenderError](err); is && render.Reason == "validation_missing" {
		x.missingValidations(known)
	} else if err != nil {
		x.note("Warning", "the state file cannot show the restored Todos, and stays as it is: "+hold.FirstLine(err))
	}
	return nil
}

func (x *restore) compareProse(ctx context.Context) (outcome, difference) {
	prose := proseLines(x.here.state)
	d := diff(prose, proseLines(x.backupState))
	if len(d.here)+len(d.backup) == 0 {
		return equal, d
	}
	// LoopX rewrites these sections as agents work, so their old lines are no sign of an edit.
	routine := func(line string) bool {
		heading, _, _ := strings.Cut(line, ": ")
		return parts.SectionReach(heading) == parts.Travels
	}
	var a age
	switch shown, theirs := shownCursor(x.here.state), shownCursor(x.backupState); {
	case shown > theirs, x.keepsStore && x.head == nil: // live Markdown files are never written to
		a = newerThanBackup
	case shown < theirs && len(slices.DeleteFunc(slices.Clone(d.here), routine)) == 0:
		a = olderThanBackup
	default:
		a = x.committedAge(ctx, x.stateFile, prose, proseLines)
	}
	return decide(d, a, x.isHandOver()), d
}

// proseLines returns what a state file says outside its Todos, each line behind the heading of its section.
func proseLines(state []byte) (lines []string) {
	blocks, err := legacy.Parse(state).Blocks()
	if err != nil {
		return textLines(state)
	}
	for _, block := range blocks {
		if block.Todos != legacy.RoleUnknown {
			continue
		}
		for _, line := range textLines([]byte(block.Text)) {
			switch key, _, _ := strings.Cut(line, ":"); {
			case block.FrontMatter && parts.FrontMatterReach(key) == parts.Travels: // LoopX's own time stamp
			case block.Heading == "":
				lines = append(lines, line)
			case !strings.HasPrefix(line, "## "):
				lines = append(lines, block.Heading+": "+line)
			}
		}
	}
	return lines
}

// isOldCheckout reports whether the project's state file, Todos included, is as git had it before the
// backup was written, and differs from the backup's.
func (x *restore) isOldCheckout(ctx context.Context) bool {
	here := textLines(x.here.state)
	return len(diff(here, textLines(x.backupState)).backup) > 0 && x.committedAge(ctx, x.stateFile, here, textLines) == olderThanBackup
}

// holdLostTodos raises a hold for work that only the project's state file has, since that file is about to be rendered again.
func (x *restore) holdLostTodos(ctx context.Context) {
	lost := legacy.Unknown(x.here.state, x.head)
	if x.contents.Kind == authority.KindLegacy && !x.keepsStore && x.here.state != nil && shownCursor(x.here.state) == 0 {
		stray := legacy.StrayWork(legacy.Files{State: x.here.state}, x.f.Now(), x.head)
		if lost = slices.Concat(lost, stray.Added, stray.Changed); len(lost) > 0 && x.isOldCheckout(ctx) {
			return
		}
	}
	slices.Sort(lost)
	if lost = slices.Compact(lost); len(lost) > 0 && !x.holds(hold.CommitsMissing, hold.OtherCommits) {
		x.hold(hold.CommitsMissing, x.history.End.Cursor.String(), fmt.Sprintf("the state file has work on %d Todo(s) that the backup lacks, such as %s", len(lost), lost[0]))
	}
}

// declarations returns the validation commands that the backup and this host have.
func (x *restore) declarations() (known []legacy.Validation, err error) {
	staged, err := legacy.Load(x.stage.Place, x.stage.StateFile(), nil)
	local, _ := legacy.Load(x.f.Place, x.stateFile, nil) // what cannot be read is not known
	staged.State = x.backupState
	for _, files := range []legacy.Files{staged, local} {
		known = append(known, files.Declarations()...)
		if listing, err := legacy.Parse(files.State).Read(legacy.Later); err == nil {
			for _, row := range listing.Rows {
				known = append(known, row.Validation())
			}
		}
	}
	return slices.DeleteFunc(known, func(v legacy.Validation) bool { return v == legacy.Validation{} }), err
}

func (x *restore) missingValidations(known []legacy.Validation) {
	have := map[string]bool{"": true}
	for _, v := range known {
		have[v.Digest()] = true
	}
	for todo := range canonical.Elements(canonical.Member(x.head, "todos")) {
		if !have[strings.TrimPrefix(canonical.Text(canonical.Member(todo, "completion_validation_sha256")), "sha256:")] {
			x.hold("validation_missing", canonical.Text(canonical.Member(todo, "todo_id")),
				"the backup lacks the Todo's validation command; quota should-run fails until you claim the Todo and set the command again")
		}
	}
}

// displayed is the chosen state file with the Todos of a head, where it can show them.
func (x *restore) displayed(now authority.Head) ([]byte, error) {
	known, err := x.declarations()
	if shown, failed := legacy.Display(x.state, now.Projection, now.Revision, known); failed == nil {
		return shown.State, err
	}
	return x.state, err
}

// shownCursor is the cursor that a state file displays, or 0.
func shownCursor(state []byte) (cursor authority.Cursor) {
	marks, _ := legacy.Watermarks(state) // a file that cannot be read shows none
	for _, mark := range marks {
		fields := strings.Split(string(mark.Revision), ":")
		at := fields[len(fields)-1]
		if len(fields) > 1 && fields[0] == string(authority.KindFile) {
			at = fields[1]
		}
		if shown, err := authority.ParseCursor(at); err == nil {
			cursor = max(cursor, shown)
		}
	}
	return cursor
}
