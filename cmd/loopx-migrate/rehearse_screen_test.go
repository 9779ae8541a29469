package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestPassedRehearsalLeadsToItsCutover_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	program, out := builtProgram(t), filepath.Join(t.TempDir(), "result.json")
	words := withArgs(goalFlags(fixture.ShortCopy(t, "goal-file-v1"), "harbour-crane"), "--output=json", "rehearse", "--operations=1", "--out", out)
	printed := runProgramJSON(t, program, 0, words...).Next.Argv
	next := omitFlags(printed, "max-stall") // a busy machine adds it
	if want := []string{"cutover", "--to", "sqlite:", "--rehearsal", out}; len(next) < len(want) || !slices.Equal(next[len(next)-len(want):], want) {
		t.Fatalf("next is %q", next)
	}
	if preview := runProgramJSON(t, program, 0, printed[1:]...); preview.Reason != "preview" {
		t.Errorf("the printed command ended with %s", preview.Reason)
	}
}

func TestCutoverAfterARehearsal(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		from, to            authority.Kind
		measured, predicted int64
		want                string
	}{
		"a short downtime":          {"file", "sqlite", 80, 100, "cutover --to sqlite:"},
		"a long downtime":           {"file", "sqlite", 2500, 100, "cutover --to sqlite: --max-stall=8s"},
		"a long prediction":         {"file", "sqlite", 80, 1200, "cutover --to sqlite: --max-stall=4s"},
		"from SQLite to a journal":  {"sqlite", "file", 80, 100, ""},
		"from SQLite to PostgreSQL": {"sqlite", "postgresql", 80, 100, "cutover --to postgres://HOST/DATABASE"},
	} {
		report := &evidence.Rehearsal{Plan: evidence.RehearsedPlan{SourceKind: c.from, Targets: []authority.Kind{c.to}}, Stalls: []evidence.Stall{
			{Arm: "another", Phase: "cutover", DurationMillis: 9000}, {Arm: string(c.to), Phase: "rollback", DurationMillis: 9000},
			{Arm: string(c.to), Phase: "cutover", DurationMillis: c.measured, PredictedMillis: c.predicted}}}
		got := ""
		for _, way := range rehearsedCutoverCommand(report, "", "") {
			got += strings.Join(way.Argv, " ")
		}
		if got != c.want {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestRehearsalSummaryExplainsHoldsWithoutTheirCodes(t *testing.T) {
	t.Parallel()
	report := &evidence.Rehearsal{NotChecked: []evidence.NotChecked{
		{What: "hold receipts_not_replayable:shop"}, {What: "hold section_repeated:agent"}, {What: "work of LoopX on arm legacy"}}}
	rows := fmt.Sprint(rehearsalSummary(report, false).Rows)
	assert.Contains(t, rows, "a rollback moves receipts to an archive; A role has two sections")
	assert.NotRegexp(t, `_|legacy`, rows)
}
