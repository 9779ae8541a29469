package main

import (
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/sharedgoal"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// showConsequences adds notes to the preview or result of a move that say what it changes for the user.
func (e *env) showConsequences(a *output.Answer, flow *cutover.Flow, result cutover.Result) {
	move := render.Move{Place: flow.Place, Registration: flow.Registration, Details: e.details, Shorten: e.shortenPath}
	at, moved := len(a.Tables)-1, manifest.Binding{}
	switch p := result.Plan; {
	case len(a.Tables) == 0:
		return
	case p != nil && render.Moves(p.Command) && render.Stepwise(*p):
		at, move.Rollback = 0, p.Command == request.CommandRollback || p.Target.Kind == authority.KindLegacy
		move.From, move.To = render.Direction(*p)
	case p == nil && result.Status == output.Done && fact.HasMoved(result.Facts):
		snap, err := flow.Folder.Load()
		if err != nil || snap.Manifest == nil {
			return // the Goal's health reports this error
		}
		move.Done, move.Rollback = true, result.Phase == manifest.PhaseRolledBack
		moved = snap.Manifest.Source
		if move.Rollback && snap.Manifest.Rollback != nil {
			moved = snap.Manifest.Rollback.RolledBackFrom
		}
		move.From, move.To = moved.Kind, result.Authority()
	default:
		return
	}
	t := &a.Tables[at]
	for i, row := range t.Rows {
		if row.Cells[0] == human.DataLabel && move.Done {
			t.Rows[i].Cells[1] = describeMovedData(moved, result)
		}
	}
	if move.Done || result.Command == request.CommandPromote { // an earlier preview has shown them
		t.Rows = slices.DeleteFunc(t.Rows, func(row screen.Row) bool { return sharedgoal.IsConsequence(row.Cells[0], row.Cells[1]) })
	}
	if move.Done && result.LoopX != nil && result.LoopX.Turn.Withheld != "" {
		t.Add("Turns", loopx.ExplainWithheldTurn(result.LoopX.Turn))
	}
	var added screen.Table
	for _, note := range move.Consequences() {
		added.Add(note.Label, note.Text)
	}
	data := slices.IndexFunc(t.Rows, func(row screen.Row) bool { return row.Cells[0] == human.DataLabel })
	t.Rows = slices.Insert(t.Rows, data+1, added.Rows...)
}

// showOtherProject begins the preview of a move, or of one of its stages, with the notes of otherProjectNotes.
func (e *env) showOtherProject(a *output.Answer, flow *cutover.Flow, plan *cutover.Plan) {
	if plan == nil || !render.Stepwise(*plan) {
		return
	}
	for _, note := range e.otherProjectNotes(locate.Home{Place: flow.Place, Registration: flow.Registration}) {
		a.Tables[0].Rows = slices.Insert(a.Tables[0].Rows, 0, screen.Row{Cells: []string{note.Label, note.Text}})
	}
}

func adviseRehearsalOnCopy(goal string) string {
	return "To try a move on a copy, use " + cmdline.PortableGoalCommand(goal, "rehearse")
}

// otherProjectNotes warns a user who works in a copy of the project that the original is what moves. The note has a
// path, and is for the terminal only.
func (e *env) otherProjectNotes(goal locate.Home) []cutover.Note {
	around, err := e.readSurroundings()
	if err != nil || !discovery.IsInCopyOfProject(around.Folder, goal) {
		return nil
	}
	text := "the Goal belongs to " + e.shortenPath(goal.Registration.Project) + ", not to this folder, and moves for the agents there. " +
		adviseRehearsalOnCopy(goal.Place.GoalID())
	return []cutover.Note{{Label: "Project", Text: text}}
}

// describeMovedData says what a finished move has verified of the store that it left.
func describeMovedData(from manifest.Binding, result cutover.Result) string {
	if from.Kind == authority.KindLegacy { // files have no commits to count
		return "every Todo and lease verified against the Markdown files"
	}
	text := human.Count(from.Cursor, "commit") + " and " + human.Count(from.Receipts, "receipt") + " verified"
	if later := result.Facts["exported_transactions"]; later != "" {
		text += ", " + later + " made since the migration"
	}
	return text
}

// shortenPath abbreviates a path for display: relative to the demo's folder, or with ~ for the home
// directory.
func (e *env) shortenPath(path string) string {
	const separator = string(filepath.Separator)
	if rest, below := strings.CutPrefix(path, e.displayRoot+separator); below && e.displayRoot != "" {
		return rest
	}
	home := filepath.Clean(e.getenv("HOME"))
	if rest, below := strings.CutPrefix(path, home+separator); below && runtime.GOOS != "windows" {
		return filepath.Join("~", rest)
	}
	return path
}
