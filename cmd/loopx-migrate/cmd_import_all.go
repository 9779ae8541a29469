package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/localcopy"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/hiddenstore"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// followAllGoals keeps a local copy of each of this machine's Goals that is in PostgreSQL.
func (e *env) followAllGoals(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
	if !hasFormOfLocalCopy(c) {
		a := &output.Answer{Next: e.correctToLocalCopy(c.String("to"))}
		return a, usageError("flags_exclude", "import --all needs --from postgres --to sqlite:DIR --follow")
	}
	folder, err := parseFolderOfCopies(c)
	if err != nil {
		return nil, err
	}
	d, err := e.newDialog(c, g)
	if err != nil {
		return nil, err
	}
	r, err := e.parseRequest(c)
	if err != nil {
		return nil, err
	}
	if g.postgres == "" { // as for a backup, so that a service needs no operator's password
		e.stores = hook.CurrentUser().WithFallback(e.stores, login.Read)
	}
	found, others, err := e.findGoalsToCopy(g, folder)
	if err != nil {
		return e.answerWithOtherGoals(others), err
	}
	preview := e.previewCopies(folder, found)
	e.nameOtherGoals(preview, others)
	if !d.Executes {
		return preview, nil
	}
	if err := d.ConfirmCopies(ctx, preview.Tables...); err != nil {
		return nil, err
	}
	machine := localcopy.Machine{
		Folder: folder,
		Search: func() ([]localcopy.Found, error) {
			found, _, err := e.findGoalsToCopy(g, folder)
			return found, err
		},
		Log: func(line string) { e.progress.Warn(human.Clean(line)) },
	}
	for _, other := range others { // a service shows its answer only when it is stopped
		if other.Excluded != "" {
			machine.Log(other.ID + " is not copied: " + other.Excluded)
		}
	}
	statuses, err := machine.Follow(ctx, r.For)
	if err == nil && ctx.Err() == nil { // after --for, a script takes success to mean that the files are current
		err = localcopy.CheckAllCurrent(statuses)
	}
	a := e.reportCopies(statuses, err)
	e.nameOtherGoals(a, others)
	return a, err
}

func hasFormOfLocalCopy(c *cli.Context) bool {
	from, _ := storename.Parse(c.String("from"))
	return from == authority.KindPostgreSQL && isSQLiteAtPath(c.String("to")) && c.Bool("follow")
}

func isSQLiteAtPath(url string) bool {
	to, err := stores.Parse(url)
	return err == nil && to.Kind == authority.KindSQLite && !to.Own()
}

// correctToLocalCopy returns the preview of import --all for the folder that was typed, or nil if none was.
func (e *env) correctToLocalCopy(to string) []string {
	if filepath.IsAbs(to) || pathname.Exists(to) {
		to = "sqlite:" + to
	}
	if !isSQLiteAtPath(to) {
		return nil
	}
	rest := e.retry().Without("from", "to", "follow", "yes")
	return rest.With(cmdline.Separate("from", "postgres"), cmdline.Separate("to", to), cmdline.On("follow")).Argv()
}

// parseFolderOfCopies returns the folder that --to names. It need not exist yet.
func parseFolderOfCopies(c *cli.Context) (string, error) {
	if c.IsSet("accept") {
		return "", usageError("flags_exclude", "import --all accepts no hold")
	}
	to, err := stores.Parse(c.String("to"))
	if err != nil {
		return "", err
	}
	info, err := os.Stat(to.Path)
	isFile := err == nil && !info.IsDir()
	if isFile || (err != nil && strings.HasSuffix(to.Path, ".sqlite")) {
		return "", usageError("store_url_invalid", "import --all keeps one file for each Goal, so --to must name a folder")
	}
	return filepath.Clean(to.Path), nil
}

// findGoalsToCopy opens every Goal on which agents may work here, since each of them may move to PostgreSQL.
func (e *env) findGoalsToCopy(g globals, folder string) (all []localcopy.Found, others []discovery.Found, err error) {
	selected, others, err := e.selectGoalsFor(discovery.ToPreserve, g.Choice)
	for _, goal := range selected {
		if goal.Excluded = goal.ExplainAbsence(); goal.Excluded != "" { // its trouble would make the report stale
			if !goal.IsUninstalled { // only its owner can copy it
				goal.Set = nil
			}
			others = append(others, goal)
			continue
		}
		found := localcopy.Found{ID: goal.ID, Err: goal.Err}
		if found.Err == nil {
			found.Flow, found.Err = e.flowOpener(g, goal.Set)(goal.ID)
		}
		if found.Err == nil {
			found.File = filepath.Join(folder, sqlitestore.DatabaseName(goal.ID))
			found.Err = hiddenstore.Check(found.Flow.Goal())
		}
		all = append(all, found)
	}
	return all, others, err
}

// copyRow is one Goal in the answer of import --all.
type copyRow struct {
	Goal     string           `json:"goal_id"`
	File     string           `json:"file,omitempty"`
	Copied   authority.Cursor `json:"copied_through,omitempty"`
	Sentence string           `json:"sentence,omitempty"` // why it has no current copy
}

func (e *env) previewCopies(folder string, found []localcopy.Found) *output.Answer {
	a := &output.Answer{Status: output.Preview, Sentence: "This was a preview. Nothing was changed."}
	a.Next = e.retry().With(cmdline.On("yes")).Argv()
	rows := []copyRow{}
	var ids []string
	plan := screen.Pairs("Keep local copies of the Goals in PostgreSQL", "Folder", e.shortenPath(folder))
	for _, goal := range found {
		if goal.Err != nil {
			cause := localcopy.Status{Trouble: goal.Err}.Cause()
			rows = append(rows, copyRow{Goal: goal.ID, Sentence: cause})
			plan.Add(human.WarningLabel, goal.ID+" cannot be opened: "+cause)
		} else if goal.IsInPostgreSQL() {
			rows = append(rows, copyRow{Goal: goal.ID, File: goal.File})
			ids = append(ids, goal.ID)
		}
	}
	if !pathname.Exists(folder) {
		plan.Add(human.WarningLabel, "the folder does not exist, and nothing is copied until you mount or create it")
	}
	if len(ids) == 0 {
		plan.Add("Goals", "none yet; each that moves to PostgreSQL")
	} else {
		plan.Add("Goals", strings.Join(ids, ", ")+", and each that moves to PostgreSQL later")
	}
	plan.Add("Runs", "until it is stopped; no Goal is frozen or moved")
	a.Fact("goals", rows)
	a.Show(plan)
	return a
}

func (e *env) reportCopies(statuses []localcopy.Status, err error) *output.Answer {
	if err != nil && len(statuses) == 0 {
		return nil
	}
	rows := []copyRow{}
	table := screen.Table{Head: []string{"goal", "copy"}}
	current := 0
	for _, s := range statuses {
		rows = append(rows, copyRow{Goal: s.Goal, File: s.File, Copied: s.Copied, Sentence: s.Cause()})
		if s.Trouble != nil {
			table.Mark(true, s.Goal, "not current: "+s.Cause())
			continue
		}
		table.Add(s.Goal, "verified through commit "+s.Copied.String())
		current++
	}
	a := &output.Answer{Status: output.Done, Sentence: "No Goal is in PostgreSQL, so nothing was copied."}
	a.Fact("goals", rows)
	if len(statuses) > 0 {
		a.Sentence = "Stopped with a current copy of " + human.Thousands(uint64(current)) + " of " +
			human.Count(len(statuses), "Goal") + "."
		a.Effect = a.Sentence
		a.Show(table)
	}
	if err != nil {
		a.SetNext(output.NextStep{Argv: e.retry().Argv(), Need: failure.AsRefusal(err).Remedy})
	}
	return a
}
