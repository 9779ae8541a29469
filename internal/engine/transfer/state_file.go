package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

const nameProse = "prose"

// locateStateFile sets x.stateFile to the path in this host's registries, or else to the backup's. A backup may
// name only a file in a folder that LoopX keeps for this Goal: any other could be a script or an agent's
// instructions.
func (x *restore) locateStateFile() error {
	at, id := x.f.Registration, x.goal.ID
	known := x.here.projectOrGlobalEntry()
	if away := x.here.handedOver; known == nil && away != nil && pathname.Same(away.Registry, at.Path) {
		known, _ = registry.ParseObject([]byte(away.Entry)) // the entry was parsed before it was recorded
	}
	if named := known.Text("state_file"); named != "" {
		if rest, inside := backup.Below(known.Text("repo"), named); inside {
			named = rest
		}
		if x.stateFile = pathname.Resolve(named, at.Project); !pathname.Within(x.stateFile, at.Project) {
			return failure.Refuse(failure.KindRefused, hold.StateOutside, "the project's registry names a state file outside the project")
		}
		return nil
	}
	rest, _ := backup.Below(x.goal.Project, x.goal.StateFile)
	folder, name := path.Split(rest)
	usual := slices.ContainsFunc(parts.Copied(), func(p parts.File) bool { return p.Name == parts.Notes.Name && folder == p.Path(id)+"/" })
	if !usual || path.Ext(name) != ".md" || !filepath.IsLocal(name) {
		rest = parts.Notes.Path(id) + "/ACTIVE_GOAL_STATE.md"
		if x.goal.StateFile != "" {
			x.addNote("State file", "moves to "+rest+", since a backup may not choose another place")
		}
	}
	if x.stateFile = filepath.Join(at.Project, filepath.FromSlash(rest)); hasLinkBelow(at.Project, x.stateFile) {
		return failure.Refuse(failure.KindRefused, hold.StateOutside, "a link is in the way of the state file %s", rest).
			WithRemedy("replace that link with a real folder or file")
	}
	return nil
}

// chooseStateFile chooses a version of the state file's prose or, if the Markdown files stay the authority, of the
// whole file. x.state stays nil if the state file is not to be written.
func (x *restore) chooseStateFile(ctx context.Context) error {
	here := x.here.state
	theirs, err := x.quarantinedOrBackupVersion(nameProse, x.backupState)
	if err != nil {
		return err
	}
	partOf, isEmpty := proseOf, isStateFileWithoutProse
	if x.staysInMarkdown() {
		partOf, isEmpty = wholeFile, isBlank
	}
	v := compareTexts(nameProse, nameProse, partOf(here), partOf(theirs))
	v.absent = here == nil || isEmpty(here)
	// A stub does not count as a version, so that it never replaces real prose.
	v.equal = here != nil && (v.equal || isEmpty(theirs) && !x.isHandOver() || theirs == nil)
	v.evidence = func() ageEvidence { return x.ageFromGitHistory(ctx, x.stateFile, v.here, partOf) }
	if v.absent && isStateFileWithoutProse(theirs) && bytes.Contains(theirs, []byte(markdown.LoopXStub)) {
		x.unrestorable = "the prose of its state file was lost before this backup was written; restore an earlier one"
	}
	if theirs == nil || isEmpty(theirs) {
		v.part = "a blank state file"
	}
	take := x.chooseVersion(v)
	if !take && !v.equal {
		x.unchosen[declinedVersionPath(filepath.Base(x.stateFile))] = theirs
	}
	switch {
	case theirs != nil && (take || x.isHandOver() && !x.keepsStore && v.equal):
		x.state = theirs
	case here == nil:
		x.state = []byte(markdown.BlankFile)
	case x.keepsStore && !x.needsToSelectServer():
		return nil
	default:
		x.state = here
	}
	if x.staysInMarkdown() {
		return nil
	}
	x.addHoldForLostTodos(ctx)
	known, err := x.knownValidations()
	if err != nil {
		return err
	}
	_, err = markdown.Display(x.state, x.head, "preview", known)
	if render, is := errors.AsType[*markdown.RenderError](err); is && render.Reason == "validation_missing" {
		x.addHoldForMissingValidations(known)
	} else if err != nil {
		x.addNote("Warning", "the state file cannot show the restored Todos, and stays as it is: "+failure.FirstLine(err))
	}
	return nil
}

// staysInMarkdown reports whether this host's Markdown files are the authority, before and after the restore.
func (x *restore) staysInMarkdown() bool { return x.keepsStore && x.head == nil }

// proseOf returns a state file without what LoopX and a restore rewrite: its Todo sections and its time stamp.
func proseOf(state []byte) (text []byte) {
	blocks, err := markdown.Parse(state).Blocks()
	if err != nil {
		return state
	}
	for _, block := range blocks {
		if block.Todos != markdown.RoleUnknown || strings.TrimSpace(block.Text) == "" { // blank lines form a block only next to a Todo section
			continue
		}
		for line := range strings.Lines(block.Text) {
			if key, _, _ := strings.Cut(line, ":"); !block.FrontMatter || parts.FrontMatterReach(key) != parts.Travels {
				text = append(text, line...)
			}
		}
	}
	return text
}

// isStateFileWithoutProse reports whether a state file has no prose written by a person: it was emptied or
// regenerated after a loss, and only LoopX has written to it since.
func isStateFileWithoutProse(state []byte) bool {
	blocks, err := markdown.Parse(unixLineEnds(state)).Blocks()
	if err != nil || bytes.Equal(proseOf(state), proseOf([]byte(markdown.BlankFile))) {
		return err == nil || isBlank(state)
	}
	var frontMatter, text string
	for _, block := range blocks {
		if block.FrontMatter {
			frontMatter = block.Text
		} else if block.Todos == markdown.RoleUnknown && parts.SectionReach(block.Heading) != parts.Travels {
			text += block.Text
		}
	}
	return strings.TrimSpace(text) == markdown.LoopXStub || frontMatter == "" && isBlank([]byte(text))
}

// isOldCheckout reports whether the project's state file, including its Todos, differs from the backup's and is
// unchanged since a git commit that is older than the backup.
func (x *restore) isOldCheckout(ctx context.Context) bool {
	return !compareTexts("", "", x.here.state, x.backupState).equal && x.ageFromGitHistory(ctx, x.stateFile, x.here.state, wholeFile).older
}

// addHoldForLostTodos raises a hold for work that only the project's state file has, since that file is about to be
// rendered again.
func (x *restore) addHoldForLostTodos(ctx context.Context) {
	// The hold server_lost has counted that work. Scripts for release 0.6.0 accept both holds.
	if server := x.here.lostServer; server != nil && server.Cursor > x.history.End.Cursor && !reconcile.Accepts(x.r.Accept, hold.CommitsMissing) {
		return
	}
	lost := markdown.Unknown(x.here.state, x.head)
	if x.contents.Kind == authority.KindLegacy && !x.keepsStore && x.here.state != nil && reconcile.ShownCursor(x.here.state) == 0 {
		stray := markdown.StrayWork(markdown.Files{State: x.here.state}, x.f.Now(), x.head)
		if lost = slices.Concat(lost, stray.Added, stray.Changed); len(lost) > 0 && x.isOldCheckout(ctx) {
			return
		}
	}
	slices.Sort(lost)
	if lost = slices.Compact(lost); len(lost) > 0 && !x.hasHold(hold.CommitsMissing, hold.OtherCommits) {
		x.addHold(hold.CommitsMissing, x.history.End.Cursor.String(), fmt.Sprintf("the state file has work on %d Todo(s) that the backup lacks, such as %s", len(lost), lost[0]))
	}
}

// knownValidations returns the validation commands that the backup and this host have.
func (x *restore) knownValidations() (known []markdown.Validation, err error) {
	staged, err := markdown.Load(x.stage.Place, x.stage.StateFile(), nil)
	local, _ := markdown.Load(x.f.Place, x.stateFile, nil) // a command that cannot be read counts as unknown
	staged.State = x.backupState
	for _, files := range []markdown.Files{staged, local} {
		known = append(known, files.Declarations()...)
		if listing, err := markdown.Parse(files.State).Read(markdown.Later); err == nil {
			for _, row := range listing.Rows {
				known = append(known, row.Validation())
			}
		}
	}
	return slices.DeleteFunc(known, func(v markdown.Validation) bool { return v == markdown.Validation{} }), err
}

func (x *restore) addHoldForMissingValidations(known []markdown.Validation) {
	have := map[string]bool{"": true}
	for digest := range x.offered {
		have[digest] = true
	}
	for _, v := range known {
		have[v.Digest()] = true
	}
	for todo := range canonical.Elements(canonical.Member(x.head, "todos")) {
		if !have[strings.TrimPrefix(canonical.Text(canonical.Member(todo, "completion_validation_sha256")), "sha256:")] {
			x.addHold("validation_missing", canonical.Text(canonical.Member(todo, "todo_id")),
				"the backup lacks the Todo's validation command; quota should-run fails until you claim the Todo and set the command again")
		}
	}
}

// renderStateFile returns the chosen state file with the Todos of a head rendered into it, or unchanged if
// rendering fails.
func (x *restore) renderStateFile(now authority.Head) ([]byte, error) {
	known, err := x.knownValidations()
	if shown, failed := markdown.Display(x.state, now.Projection, now.Revision, known); failed == nil {
		return shown.State, err
	}
	return x.state, err
}
