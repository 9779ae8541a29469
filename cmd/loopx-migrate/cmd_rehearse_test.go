package main

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/witness"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/parity"
)

func TestRehearsalRefusesAtOnceAnArmThatLoopXCannotOpen(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	old := filepath.Join(t.TempDir(), "loopx")
	clitest.Local(t).Sh(`printf '#!/bin/sh\necho loopx 1.2.0\n' >` + old + "; chmod +x " + old)
	rehearse := []string{"--loopx", old, "--no-loopx-check", "rehearse", "--operations=1", "--output=json"}
	inMarkdown := e2e.WithArgs(rehearse, "--registry", fixture.NewBakery(t, fixture.BakeryState).Registry)

	refused := e2e.Run(t, e2e.WithArgs(inMarkdown, "--arms=file,sqlite")...).Want(t, 3, "loopx_too_old")

	assert.NotContains(t, refused.Text, `"phases"`, "the rehearsal ran")
	assert.NotContains(t, refused.Text, "accept")
	e2e.Run(t, refused.Next(t)[1:]...).OK(t)
	e2e.Run(t, inMarkdown...).OK(t)
	inJournal := e2e.WithArgs(rehearse, e2e.GoalFlags(fixture.ShortCopy(t, "goal-file-v0"), "harbour-crane")...)
	e2e.Run(t, e2e.WithArgs(inJournal, "--arms=file,sqlite")...).OK(t) // no new journal is made
}

func TestRehearsalWithALimitOfZeroLetsEachPreviewChoose(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	rehearse := e2e.WithArgs([]string{"--loopx=none", "--output=json", "rehearse", "--operations=1"},
		e2e.GoalFlags(fixture.ShortCopy(t, "goal-file-v1"), "harbour-crane")...)

	e2e.Run(t, rehearse...).Want(t, 0, "budget_ms")
	assert.NotContains(t, e2e.Run(t, e2e.WithArgs(rehearse, "--max-stall=0")...).Want(t, 0).Text, "budget_ms")
	e2e.Run(t, e2e.WithArgs(rehearse, "--max-stall=-1s")...).Want(t, 2, "flag_value")
}

func TestRehearsalAdvisesLeavingPostgreSQLOnlyIfAsked_Slow(t *testing.T) {
	t.Parallel()
	user := e2e.NewServerUserInPostgreSQL(t)
	const rehearse = "rehearse --operations 1"

	repeated := user.RunCLI(rehearse+" --arms postgresql").Want(t, 0, "It is already in PostgreSQL.")
	assert.NotContains(t, repeated.Stdout, "cutover")
	for _, arms := range []string{"", " --arms sqlite,postgresql"} {
		assert.Nil(t, user.Ask(rehearse+arms).OK(t).At("next"), "with %q", arms)
	}
	assert.Contains(t, user.Ask(rehearse+" --arms sqlite").OK(t).Next(t), "cutover")
}

func TestRehearsalRefusesAPasswordInItsFlags(t *testing.T) {
	t.Parallel()
	goal := e2e.GoalFlags(fixture.ShortCopy(t, "goal-file-v1"), "harbour-crane")
	url := "postgres://team:secret@/loopx?host=" + t.TempDir()
	for _, flag := range []string{"--server", "--production"} {
		e2e.Run(t, e2e.WithArgs(goal, "rehearse", "--arms=postgresql", flag, url)...).
			Want(t, 2, "password_on_command_line", flag+" holds a password", "PGPASSWORD")
	}
}

// LoopX's own complex Goal of legacy files on four arms: the files, a journal, SQLite and,
// where there are server programs, PostgreSQL. The source is left alone, the report is
// complete, and the real cutover takes its result.
func TestRehearseLegacyFiles_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	program := e2e.BuiltProgram(t)
	dir, flags := e2e.RehearsedGoal(t, "complex")
	fixture.Leased(t, dir)
	arms := []string{"legacy", "file", "sqlite"}
	if pgserver.Programs() != "" {
		arms = append(arms, "postgresql")
	}
	out := filepath.Join(t.TempDir(), "result.json")
	t.Setenv("TMPDIR", t.TempDir())
	before := fixture.TreeHash(t, dir)
	said := e2e.RunProgramJSON(t, program, 0, append(flags, "rehearse", "--arms", strings.Join(arms, ","), "--operations", "1", "--out", out)...)
	fixture.Unchanged(t, dir, before)
	if left, err := filepath.Glob(filepath.Join(os.Getenv("TMPDIR"), "loopx-migrate-*")); err != nil || len(left) != 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
	text, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	report, err := evidence.DecodeRehearsal(text)
	if err != nil || report.Result != evidence.Passed || said.Facts.Rehearsal == nil {
		t.Fatalf("%v, %+v", err, report)
	}
	complete(t, report, arms)
	if shared := string(text); strings.Contains(shared, dir) || strings.Contains(shared, os.Getenv("TMPDIR")) || strings.Contains(shared, "[P2] Rehearse") {
		t.Error("the result holds a path or a record's text")
	}
	held := e2e.RunProgramJSON(t, program, 3, append(flags, "cutover", "--to", "sqlite:", "--writers-stopped", "--rehearsal", out)...)
	if held.Reason != "lease_active" { // the next thing that holds it, its leases not being released
		t.Errorf("the cutover does not take the rehearsal: %s", held.Reason)
	}
	spoilt := strings.Replace(string(text), `"found":true`, `"found":false`, 1)
	e2e.WriteFile(t, out, []byte(spoilt))
	if said := e2e.RunProgramJSON(t, program, 3, append(flags, "cutover", "--to", "sqlite:", "--writers-stopped", "--rehearsal", out)...); said.Reason != "rehearsal_invalid" {
		t.Errorf("a spoilt result: %s", said.Reason)
	}
}

// A promotion that would take too long is refused, so that its arm ends before the work. Nothing
// differs, and the result says from which step on nothing was checked.
func TestRehearseNotBroughtToItsEnd_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	program := e2e.BuiltProgram(t)
	dir, flags := e2e.RehearsedGoal(t, "complex")
	fixture.Leased(t, dir)
	said := e2e.RunProgramJSON(t, program, 3, append(flags, "rehearse", "--operations", "1", "--arms", "sqlite", "--max-stall", "1ns")...)
	report := said.Facts.Rehearsal
	if said.Reason != "rehearsal_incomplete" || report == nil || report.Result != evidence.Incomplete {
		t.Fatalf("%s, %+v", said.Reason, report)
	}
	if len(report.Arms) != 1 || report.Arms[0].Name != "legacy" {
		t.Errorf("arms %+v", report.Arms)
	}
	if !slices.ContainsFunc(report.NotChecked, func(n evidence.NotChecked) bool { return n.What == "arm sqlite from cutover on" }) {
		t.Errorf("not checked: %+v", report.NotChecked)
	}
}

// complete fails unless every arm was compared, contradicted and brought back.
func complete(t *testing.T, report *evidence.Rehearsal, arms []string) {
	t.Helper()
	var named []string
	for _, a := range report.Arms {
		named = append(named, a.Name)
		if a.Driver != "model" || a.HeadDigest.IsZero() {
			t.Errorf("arm %+v", a)
		}
	}
	if !slices.Equal(named, arms) {
		t.Errorf("arms %v, want %v", named, arms)
	}
	if len(report.WayBack) != len(arms)-1 || len(report.Probes) == 0 {
		t.Errorf("%d ways back, %d probes, %d planted", len(report.WayBack), len(report.Probes), len(report.Planted))
	}
	planted := map[string]int{}
	for _, p := range report.Planted {
		planted[p.Arm]++
	}
	for _, arm := range arms { // on each, beside the copy in which nothing was planted
		if planted[arm] < 8 {
			t.Errorf("%d differences were planted on %s: %+v", planted[arm], arm, report.NotChecked)
		}
	}
	by, witnessed := map[string]bool{}, map[string]bool{}
	for _, v := range report.Verdicts {
		for _, arm := range v.Arms {
			witnessed[arm] = witnessed[arm] || v.By == evidence.ByWitness
		}
		if v.Outcome == parity.Equal && v.Compared > 0 {
			by[v.By+" "+v.Check] = true
		}
	}
	for _, arm := range arms {
		if !witnessed[arm] {
			t.Errorf("no witness of %s", arm)
		}
	}
	for _, check := range []string{"parity head", "parity receipts", "parity consumers", "rehearsal answers", "rehearsal way_back", "witness receipts", "witness scans", "witness order",
		"witness files_todos", "witness files_leases", "witness files_places", "witness files_mode"} {
		if !by[check] {
			t.Errorf("no check %s found its arms equal", check)
		}
	}
}

// Every way to point a rehearsal at production through the command line.
func TestRehearsePointedAtProduction(t *testing.T) {
	program := e2e.BuiltProgram(t)
	dir, flags := e2e.RehearsedGoal(t, "small")
	runtime := filepath.Join(dir, "runtime")
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(runtime, link); err != nil {
		t.Fatal(err)
	}
	copies := t.TempDir()
	before := fixture.TreeHash(t, dir)
	for name, more := range map[string][]string{
		"copies in the runtime root":       {"--work-dir", runtime},
		"copies in a folder of it":         {"--work-dir", filepath.Join(runtime, "goals")},
		"copies through a link":            {"--work-dir", link},
		"copies beside the state file":     {"--work-dir", filepath.Join(dir, "project", ".codex", "goals", "demo-small")},
		"copies in a configured path":      {"--work-dir", copies, "--production", copies},
		"copies in a configured store":     {"--work-dir", copies, "--production", "file:" + copies},
		"copies below a configured path":   {"--work-dir", copies, "--production", filepath.Dir(copies)},
		"the result in the runtime root":   {"--out", filepath.Join(runtime, "result.json")},
		"the result in a linked folder":    {"--out", filepath.Join(link, "result.json")},
		"the result in a configured place": {"--out", filepath.Join(copies, "result.json"), "--production", copies},
	} {
		said := e2e.RunProgramJSON(t, program, 3, append(append(slices.Clone(flags), "rehearse"), more...)...)
		if said.Reason != "rehearsal_on_production" {
			t.Errorf("%s: %s", name, said.Reason)
		}
	}
	t.Setenv("TMPDIR", runtime)
	if said := e2e.RunProgramJSON(t, program, 3, append(slices.Clone(flags), "rehearse")...); said.Reason != "rehearsal_on_production" {
		t.Errorf("a temporary folder in the runtime root: %s", said.Reason)
	}
	fixture.Unchanged(t, dir, before)
}

// The witness and the import name the same projection of legacy files.
func TestTheWitnessComparesThroughTheDeclaredProjection(t *testing.T) {
	t.Parallel()
	if witness.FilesProjection != markdown.CompatibleName {
		t.Errorf("%s and %s", witness.FilesProjection, markdown.CompatibleName)
	}
}

// forgetful is SQLite that acknowledges one operation without committing it.
type forgetful struct{ driver.Drivers }

type forgets struct {
	authority.History
	driver.Fencer
}

func (s forgetful) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	store, err := s.Drivers.Open(ctx, ref)
	if err != nil || ref.Kind != authority.KindSQLite || ref.Access != driver.AccessWrite {
		return store, err
	}
	return forgets{store, store.(driver.Fencer)}, nil
}

func (s forgets) Commit(ctx context.Context, r authority.CommitRequest) (authority.Applied, error) {
	if r.OperationID == "rehearsal-000002" {
		return authority.Applied{}, nil
	}
	return s.History.Commit(ctx, r)
}

func TestRehearsalOfAStoreThatForgets_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	g := e2e.GoalFlags(fixture.ShortCopy(t, "goal-file-v1"), "harbour-crane")
	out := endsWith(t, 4, "rehearsal_failed", func(e *env) { e.stores = forgetful{e.stores} }, e2e.WithArgs(g, "rehearse", "--operations", "3", "--arms", "sqlite")...)
	var answer struct {
		Facts struct{ Rehearsal evidence.Rehearsal }
	}
	if err := json.Unmarshal(out, &answer); err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(answer.Facts.Rehearsal.Verdicts, func(v evidence.CheckVerdict) bool {
		return slices.ContainsFunc(v.Differences, func(d parity.Difference) bool {
			return d.Code == "answer_differs" && d.OperationID == "rehearsal-000002"
		})
	}) {
		t.Errorf("the operation is not named: %+v", answer.Facts.Rehearsal.Verdicts)
	}
}
