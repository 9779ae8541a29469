package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

// followAdvice follows the printed lines as operator.followAdvice does, on a Goal whose other store is in a
// server: three that change something at most, beside the stops of a migration that goes on.
func (c *serverCase) followAdvice(t *testing.T, g []string, begins string, meet func()) {
	t.Helper()
	var changes, positions []string
	person, line := &operator{t: t, meet: meet}, withArgs(g, "status")
	for range 12 {
		answer, exit := c.runAnyExit(t, line)
		command := commandIn(append([]string{""}, line...))
		if answer.Facts.Position != "" {
			positions = append(positions, answer.Facts.Position)
		}
		executed := slices.Contains(line, "--execute")
		if executed {
			changes = append(changes, command)
		}
		switch {
		case exit == 0 && command == "status" && !answer.goesOn():
			line = nil
		case exit == 0 && executed, answer.Next == nil:
			line = withArgs(g, "status")
		default:
			line = person.chosen(answer)[2:]
		}
		if line == nil || tooMany(changes) {
			break
		}
	}
	if positions[0] != begins || line != nil {
		t.Errorf("from %q, by %q, to %q; it was to begin at %q", positions[0], changes, positions[len(positions)-1], begins)
	}
}

// runAnyExit runs a line, whatever it ends with.
func (c *serverCase) runAnyExit(t *testing.T, line []string) (answer jsonResult, exit int) {
	t.Helper()
	got := run(t, append([]string{"--output=json"}, line...)...)
	if err := json.Unmarshal([]byte(got.Stdout), &answer); err != nil {
		t.Fatalf("%v: %v\n%s%s", line, err, got.Stdout, got.Stderr)
	}
	t.Logf("$ %s\n%d %s %s", strings.Join(line, " "), got.Exit, answer.ReasonCode, answer.Sentence)
	if at := answer.Facts.Position; at != "" {
		met.Store(at, true)
	}
	return answer, got.Exit
}

// A second root that holds the same migration, on a copy of the whole disk, has promoted the Goal, and another
// one took the lead since.
func TestPositionOfAnothersGoalInAServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	s, dir := newServerCase(t, "62-restored-database-incarnation", "pg-res")
	g := s.flags(dir, "t1")
	previewAndExecute(t, 0, withArgs(g, s.moveArgs("freeze", "t1")...)...)
	previewAndExecute(t, 0, withArgs(g, "import")...)
	previewAndExecute(t, 0, withArgs(g, "compare")...)
	second := filepath.Join(t.TempDir(), "runtime")
	if err := os.CopyFS(second, os.DirFS(filepath.Join(dir, "runtime"))); err != nil {
		t.Fatal(err)
	}
	fixture.SamePlace(t, second)
	previewAndExecute(t, 0, withArgs(g[1:], "--runtime-root="+second, "promote", "--accept", "rehearsal_missing:postgresql", "--owner", "ops", "--reason", "it is a test")...)
	s.Exec(t, "SELECT set_config('loopx_migrate.turning', 'yes', FALSE);"+
		"UPDATE loopx_control_plane.loopx_migrate_fences SET lead = 'third', lead_name = 'third'")
	s.commitTo(t, "theirs")
	s.followAdvice(t, g, "the Goal at B's place is open and another's", nil)
	s.commitTo(t, "theirs-again")
}

// What can be wrong with a store in a server leads out by printed lines as well.
func TestPositionsOfAServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	for begins, c := range map[string]struct {
		promoted       bool
		wrong, righted string
	}{
		"the authority is away":         {true, "ALTER ROLE $ CONNECTION LIMIT 0", "ALTER ROLE $ CONNECTION LIMIT -1"},
		"server away, B never selected": {false, "ALTER ROLE $ CONNECTION LIMIT 0", "ALTER ROLE $ CONNECTION LIMIT -1"},
		"the server refuses a right":    {false, "REVOKE SELECT ON loopx_control_plane.authority_heads FROM $", "GRANT SELECT ON loopx_control_plane.authority_heads TO $"},
	} {
		t.Run(begins, func(t *testing.T) {
			s, dir := newServerCase(t, "62-restored-database-incarnation", "pg-res")
			g := s.flags(dir, "t1")
			if c.promoted {
				s.migrateToServer(t, g, "t1")
			} else {
				previewAndExecute(t, 0, withArgs(g, s.moveArgs("freeze", "t1")...)...)
				previewAndExecute(t, 0, withArgs(g, "import")...)
			}
			s.Exec(t, strings.ReplaceAll(c.wrong, "$", s.operator))
			s.followAdvice(t, g, begins, func() { s.Exec(t, strings.ReplaceAll(c.righted, "$", s.operator)) })
		})
	}
}

// One runtime root leads a Goal in a server. A copy of it is told so and can become a root of its own,
// and a Goal that nobody leads is adopted; agents work on it all the while.
func TestPositionsOfWhoLeads_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	s, dir := newServerCase(t, "62-restored-database-incarnation", "pg-res")
	g := s.flags(dir, "t1")
	s.migrateToServer(t, g, "t1")
	second := filepath.Join(t.TempDir(), "runtime")
	if err := os.CopyFS(second, os.DirFS(filepath.Join(dir, "runtime"))); err != nil {
		t.Fatal(err)
	}
	inCopy := slices.Clone(g)
	inCopy[0] = "--runtime-root=" + second
	seen, _ := s.runAnyExit(t, withArgs(inCopy, "status"))
	if seen.Facts.Position != "this runtime root is a copy" || len(seen.Ways) != 2 {
		t.Fatalf("a copy stands at %q, with %d ways on", seen.Facts.Position, len(seen.Ways))
	}
	previewAndExecute(t, 0, seen.Ways[1].Argv[2:]...)
	s.followAdvice(t, inCopy, "live in a server, led from another root", nil)
	s.commitTo(t, "meanwhile")
	runJSON(t, 3, withArgs(inCopy, "rollback")...)
	s.Exec(t, "SELECT set_config('loopx_migrate.turning', 'yes', FALSE);"+
		"UPDATE loopx_control_plane.loopx_migrate_fences SET lead = '', lead_name = '', epoch = 0, step = ''")
	s.followAdvice(t, g, "live in a server, led by nobody", nil)
	adopt := runJSON(t, 3, withArgs(g, "rollback")...)
	if adopt.ReasonCode != "not_led" || adopt.Next == nil {
		t.Fatalf("a Goal that nobody leads: %s %s", adopt.ReasonCode, adopt.Sentence)
	}
	held := runJSON(t, 3, adopt.Next.Argv[2:]...)
	previewAndExecute(t, 0, held.Next.Argv[2:]...)
	previewAndExecute(t, 0, withArgs(g, "rollback")...)
	before := fixture.TreeHash(t, second)
	if gone, exit := s.runAnyExit(t, withArgs(inCopy, "status")); exit == 0 || gone.Facts.Position != "taken out of the server from another root" {
		t.Errorf("on the other host status says %q and exits with %d", gone.Facts.Position, exit)
	}
	for _, command := range []string{"resume", "abort", "rollback"} {
		if got := runJSON(t, 3, withArgs(inCopy, command)...); got.ReasonCode != "led_elsewhere" {
			t.Errorf("%s on the other host: %s %s", command, got.ReasonCode, got.Sentence)
		}
	}
	fixture.Unchanged(t, second, before)
}

// A standby took over that lacks the last commits. status remembers what it saw, says how many are missing
// at least, and leads on; what was lost is not done again.
func TestPositionAfterAFailoverThatLostCommits_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	s, dir := newServerCase(t, "62-restored-database-incarnation", "pg-res")
	g := s.flags(dir, "t1")
	s.migrateToServer(t, g, "t1")
	place, err := authority.NewPlace(filepath.Join(dir, "runtime"), s.goal)
	if err != nil {
		t.Fatal(err)
	}
	if seen, err := manifest.Open(place).Seen(); err != nil || seen.Cursor != 2 || len(seen.Operations) != 2 {
		t.Errorf("promote remembers %+v, %v", seen, err)
	}
	s.commitTo(t, "kept")
	todo := s.lease(t, "lost-1", 7)
	s.commitTo(t, "lost-2")
	runJSON(t, 0, withArgs(g, "status")...)
	s.Exec(t, `DELETE FROM loopx_control_plane.authority_commits WHERE cursor > 3; DELETE FROM loopx_control_plane.loopx_migrate_seals WHERE cursor > 3;
		UPDATE loopx_control_plane.authority_heads AS h SET cursor = 3, provider_revision = 3, updated_at = s.head_updated_at, head = c.projection
		FROM loopx_control_plane.authority_commits AS c JOIN loopx_control_plane.loopx_migrate_seals AS s USING (goal_id, cursor) WHERE c.cursor = 3`)
	seen := runJSON(t, 6, withArgs(g, "status")...)
	if seen.ReasonCode != "commits_missing" || !strings.Contains(seen.Sentence, "at least 2 are missing, after cursor 3") {
		t.Errorf("%s: %s", seen.ReasonCode, seen.Sentence)
	}
	for _, leaves := range [][]string{{"rollback"}, {"freeze", "--to", "sqlite:"}} {
		got := runJSON(t, 6, withArgs(g, leaves...)...)
		if got.ReasonCode != "commits_missing" || !strings.Contains(got.Sentence, "at least 2 commits are missing in the server, after cursor 3") {
			t.Errorf("%v: %s: %s", leaves, got.ReasonCode, got.Sentence)
		}
	}
	s.followAdvice(t, g, "the server lacks commits that were seen", nil)
	for _, operation := range []string{"lost-1", "lost-2"} {
		if err := s.offer(t, operation); err == nil {
			t.Errorf("a retry of %s ran as if it were new", operation)
		}
	}
	if epoch := s.epochs(t)[todo]; epoch < 7 {
		t.Errorf("the next lease of %s gets epoch %d, and 7 was given out", todo, epoch+1)
	}
	s.commitTo(t, "after")
	previewAndExecute(t, 0, withArgs(g, "rollback")...)
}

// A database has twenty Goals of one host and gets another identity: one line makes the host go on with all.
func TestOneLineAfterARotatedIdentity_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	s, dir := newServerCase(t, "62-restored-database-incarnation", "pg-res")
	server := pgstore.Server{DSN: s.DSN(pgtest.Admin)}
	old, err := pgstore.InstalledIdentity(t.Context(), server)
	if err != nil {
		t.Fatal(err)
	}
	var goals []map[string]string
	for n := range fixture.Scale(3, 20) {
		s.goal = fmt.Sprintf("goal-%d", n)
		goals = append(goals, map[string]string{"id": s.goal, "repo": ".."})
		writeFence(t, dir, s.goal)
		s.commitTo(t, "first")
		place, err := authority.NewPlace(filepath.Join(dir, "runtime"), s.goal)
		if err == nil {
			err = fence.Select(place, fence.Selection{Provider: authority.KindPostgreSQL, GoalID: s.goal, StoreIdentity: old, TenantID: "t1"})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	text, err := json.Marshal(map[string]any{"common_runtime_root": filepath.Join(dir, "runtime"), "goals": goals})
	if err != nil {
		t.Fatal(err)
	}
	registry := filepath.Join(dir, "project", ".loopx", "all.json")
	writeFile(t, registry, text)
	host := []string{"--registry=" + registry, "--tenant=t1", "--postgres=" + s.urlForRole(s.operator)}
	runJSON(t, 0, withArgs(host, "goals")...)
	if err := pgstore.RotateIdentity(t.Context(), server, old, pgstore.NewIdentity()); err != nil {
		t.Fatal(err)
	}
	runJSON(t, 6, withArgs(host, "goals")...)
	held := runJSON(t, 3, withArgs(host, "adopt", "--all")...)
	previewAndExecute(t, 0, held.Next.Argv[2:]...)
	runJSON(t, 0, withArgs(host, "goals")...)
	s.commitTo(t, "second")
}

// unmet are the rows of the table that no walk with printed lines alone has begun at, and where they
// are tested instead.
var unmet = map[string]string{
	"another store has later work":                "TestOldFilesPutBackLoseNoCommit_Slow",
	"selector lost, new store away":               "TestUnreachableServerThatMayHaveBeenSelectedNeedsAHold_Slow",
	"proved, not rehearsed":                       "promote says it and not status: TestPositionsOfAServer_Slow",
	"B published, a step died while being undone": "an abort that is killed leads there: TestMendsBrokenAtEveryEffect",
	"way back: a step died while being undone":    "an abort that is killed leads there: TestMendsBrokenAtEveryEffect",

	"restored from before the last step in the server": "a backup that is put back leads there: TestGoalOnAServerRecoversFromARestoredBackup_Slow",
	"the server has this Goal from another root":       "TestRestoreSchedules",
	"the store lacks commits that were seen":           "TestStoreWithMissingCommitsMovesOnlyAfterAdoption",
	"seen.json unreadable":                             "TestDamagedSeenFileBlocksRollbackUntilAdoption_Slow",
	"restore interrupted":                              "TestEveryEffectOfABackupBroken",
	"hand-over interrupted":                            "TestEveryEffectOfABackupBroken",
	"handed over":                                      "TestEveryEffectOfABackupBroken",
	"handed over, and writable again":                  "only release 0.3.0 leads there: the compatibility tests",
	"adopt interrupted":                                "TestRestoreSchedules",
}

// Every row of the table of positions was met by an operator who knows the printed lines alone.
func TestEveryPositionIsMet_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel() // to wait for all serial tests, whatever their order; a test that it counts must be serial
	for _, ran := range []string{"candidate gone", "a step died while being undone", "the authority is away"} {
		if _, was := met.Load(ran); !was {
			t.Skip("it counts what TestCrawler_Slow, TestLeftovers_Slow and TestPosition... meet: run them too")
		}
	}
	for _, row := range position.PositionsTable() {
		if _, was := met.Load(row.Name); was != (unmet[row.Name] == "") {
			t.Errorf("%q: met %t; otherwise tested: %q", row.Name, was, unmet[row.Name])
		}
	}
}
