package main

import (
	"context"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestFreezeNamesTheRehearsalThatPromoteTakes_Slow(t *testing.T) {
	t.Parallel()
	m := e2e.NewServerUser(t)
	m.Expect("loopx-migrate freeze --to postgres", 2, "--tenant NAME", "give promote --rehearsal FILE")
	assert.NotContains(t, m.Sh("loopx-migrate freeze --to sqlite"), "promote will ask")
	m.Sh("loopx-migrate pg install --yes")
	const freeze = "freeze --to postgres --tenant acme --accept needs_service_runtime --owner ana --reason test"
	assert.Contains(t, m.Ask(freeze).OK(t).Stdout, "rehearse --arms postgresql", "scripts get the note too")
	rehearse := regexp.MustCompile(`loopx-migrate rehearse [^,]+`).FindString(m.Sh("loopx-migrate " + freeze))
	require.NotEmpty(t, rehearse)
	m.Sh(rehearse + " --operations 1")
	m.Sh("loopx-migrate " + freeze + " --yes && loopx-migrate import --yes && loopx-migrate compare --yes")
	m.Expect("loopx-migrate rehearse", 3, "a frozen Goal cannot be rehearsed", "abort")
	m.Expect("loopx-migrate promote --rehearsal FILE --yes", 0, "Migrated harbour-crane to PostgreSQL")
	m.Expect("loopx-migrate freeze --to sqlite", 0, "the earlier migration from the journal can no longer be rolled back")
}

func TestFreezeOfALongHistoryNamesTheQualification(t *testing.T) {
	t.Parallel()
	notesFor := func(commits uint64) []cutover.Note {
		plan := cutover.Plan{Target: cutover.PlanSide{Kind: authority.KindSQLite}, Summary: cutover.Summary{Commits: commits}}
		var a output.Answer
		newEnv("loopx-migrate", nil, nil).showLaterPrerequisites(&a, request.Request{Command: "freeze"}, plan)
		notes, _ := a.Facts["notes"].([]cutover.Note)
		return notes
	}
	assert.Empty(t, notesFor(9_999))
	require.Len(t, notesFor(10_000), 1)
	assert.Contains(t, notesFor(10_000)[0].Text, "qualify --store sqlite")
}

func TestTestWriteWithoutAnAnswerUndoesTheFreeze(t *testing.T) {
	t.Parallel()
	g := e2e.GoalFlags(fixture.ShortCopy(t, "goal-file-v1"), "harbour-crane")
	mute := func(e *env) {
		e.probe = func(context.Context, []string) ([]byte, error) { return []byte("Segmentation fault"), nil }
	}
	endsWith(t, 6, "probe_failed", mute, e2e.WithArgs(g, "freeze", "--to", "sqlite", "--yes")...)
	e2e.RunJSON(t, 0, e2e.WithArgs(g, "status")...)
}
