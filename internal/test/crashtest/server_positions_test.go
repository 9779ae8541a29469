package crashtest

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
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A server that was restored from yesterday's dump. Set back behind the promotion, it is
// behind the record, which says so with both positions, and leads out; set back behind what an operator
// saw, it is behind the anchor. LoopX's tables alone set back are behind their seals. In
// no case anything is exported.
func TestCase62RestoredDatabaseIncarnation_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	c, dir := e2e.NewServerCase(t, "62-restored-database-incarnation", "pg-res")
	empty := c.Dump(t)
	g := c.Flags(dir, "t1")
	c.MigrateToServer(t, g, "t1")
	promoted := c.Dump(t)
	c.CommitTo(t, "op-3")
	c.CommitTo(t, "op-4")
	seen := e2e.Run(t, e2e.WithArgs(g, "--output=json", "verify", c.URLForRole(c.Operator))...)
	anchor := inside(t, seen.Stdout, `"anchor": "`, `"`)

	refused := e2e.RunJSON(t, 3, e2e.WithArgs(empty.Flags(dir, "t1"), "rollback")...)
	if len(refused.Facts.Holds) > 0 || !strings.Contains(refused.Sentence, "still answers") {
		t.Errorf("a dump beside the live original: %s %+v", refused.Sentence, refused.Facts.Holds)
	}
	loseOriginal := func() (bringBack func()) {
		empty.Exec(t, "ALTER DATABASE "+c.Name+" RENAME TO "+c.Name+"_lost")
		return func() { empty.Exec(t, "ALTER DATABASE "+c.Name+"_lost RENAME TO "+c.Name) }
	}
	bringBack := loseOriginal()
	refused = e2e.RunJSON(t, 3, e2e.WithArgs(empty.Flags(dir, "t1"), "rollback")...)
	bringBack()
	if h := refused.Facts.Holds[0]; refused.ReasonCode != "target_rewound" || h.Record != "0" || !strings.Contains(h.Detail, "every commit after cursor 2 is lost") {
		t.Errorf("a dump from before the promotion: %s: %+v", refused.ReasonCode, h)
	}
	e2e.RunJSON(t, 0, e2e.WithArgs(promoted.Flags(dir, "t1"), "verify", promoted.URLForRole(c.Operator))...)
	behind := e2e.RunJSON(t, 3, e2e.WithArgs(promoted.Flags(dir, "t1"), "verify", promoted.URLForRole(c.Operator), "--anchor", anchor)...)
	if !strings.Contains(behind.Sentence+fmt.Sprint(behind.Facts.Where), "4") {
		t.Errorf("a dump from before what was seen: %s: %s %v", behind.ReasonCode, behind.Sentence, behind.Facts.Where)
	}
	c.Exec(t, fmt.Sprintf(`DELETE FROM loopx_control_plane.authority_commits WHERE goal_id = '%s' AND cursor > 2;
		UPDATE loopx_control_plane.authority_heads AS h SET cursor = 2, provider_revision = 2, updated_at = s.head_updated_at, head = c.projection
		FROM loopx_control_plane.authority_commits AS c JOIN loopx_control_plane.loopx_migrate_seals AS s USING (goal_id, cursor)
		WHERE h.goal_id = '%s' AND c.goal_id = h.goal_id AND c.cursor = 2`, c.Goal, c.Goal))
	refused = e2e.RunJSON(t, 3, e2e.WithArgs(g, "rollback")...)
	if where := fmt.Sprint(refused.Facts.Where); !strings.Contains(where+refused.Sentence, "restored or rewound") || refused.Facts.Where["cursor"] != "3" {
		t.Errorf("LoopX's tables set back: %s %s %v", refused.ReasonCode, refused.Sentence, refused.Facts.Where)
	}
	if kept := fixture.TreeHash(t, dir); strings.Contains(string(kept), "/export/") {
		t.Error("something was exported")
	}
	// A standby that never had the Goal took over for good. The journal takes it again, as it was retired.
	bringBack = loseOriginal()
	followAdviceOnServer(t, empty, empty.Flags(dir, "t1"), "the selected store's rows are gone or short", nil)
	bringBack()
	if got := e2e.RunJSON(t, 6, e2e.WithArgs(g, "status")...); got.ReasonCode != "record_outdated" {
		t.Errorf("the old server still accepts writes, and status says %s", got.ReasonCode)
	}
	if got := e2e.RunJSON(t, 0, e2e.WithArgs(empty.Flags(dir, "t1"), "status")...); got.Facts.Position != "live and settled on A" {
		t.Errorf("without the Goal in the server it ends at %q", got.Facts.Position)
	}
}

func inside(t *testing.T, text, from, to string) string {
	t.Helper()
	_, rest, found := strings.Cut(text, from)
	value, _, closed := strings.Cut(rest, to)
	if !found || !closed {
		t.Fatalf("no %q in %s", from, text)
	}
	return value
}

// followAdviceOnServer follows the printed lines as operator.followAdvice does, on a Goal whose other store is in a
// server: three that change something at most, beside the stops of a migration that goes on.
func followAdviceOnServer(t *testing.T, c *e2e.ServerCase, g []string, begins string, meet func()) {
	t.Helper()
	var changes, positions []string
	person, line := &operator{t: t, meet: meet}, e2e.WithArgs(g, "status")
	for range 12 {
		answer, exit := c.RunAnyExit(t, line)
		command := e2e.CommandIn(append([]string{""}, line...))
		if answer.Facts.Position != "" {
			positions = append(positions, answer.Facts.Position)
		}
		executed := slices.Contains(line, "--execute")
		if executed {
			changes = append(changes, command)
		}
		switch {
		case exit == 0 && command == "status" && !isUnfinished(answer):
			line = nil
		case exit == 0 && executed, answer.Next == nil:
			line = e2e.WithArgs(g, "status")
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

// A second root that holds the same migration, on a copy of the whole disk, has promoted the Goal, and another
// one took the lead since.
func TestPositionOfAnothersGoalInAServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	s, dir := e2e.NewServerCase(t, "62-restored-database-incarnation", "pg-res")
	g := s.Flags(dir, "t1")
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, s.MoveArgs("freeze", "t1")...)...)
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, "import")...)
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, "compare")...)
	second := filepath.Join(t.TempDir(), "runtime")
	if err := os.CopyFS(second, os.DirFS(filepath.Join(dir, "runtime"))); err != nil {
		t.Fatal(err)
	}
	fixture.SamePlace(t, second)
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g[1:], "--runtime-root="+second, "promote", "--accept", "rehearsal_missing:postgresql", "--owner", "ops", "--reason", "it is a test")...)
	s.Exec(t, "SELECT set_config('loopx_migrate.turning', 'yes', FALSE);"+
		"UPDATE loopx_control_plane.loopx_migrate_fences SET lead = 'third', lead_name = 'third'")
	s.CommitTo(t, "theirs")
	followAdviceOnServer(t, s, g, "the Goal at B's place is open and another's", nil)
	s.CommitTo(t, "theirs-again")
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
			s, dir := e2e.NewServerCase(t, "62-restored-database-incarnation", "pg-res")
			g := s.Flags(dir, "t1")
			if c.promoted {
				s.MigrateToServer(t, g, "t1")
			} else {
				e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, s.MoveArgs("freeze", "t1")...)...)
				e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, "import")...)
			}
			s.Exec(t, strings.ReplaceAll(c.wrong, "$", s.Operator))
			followAdviceOnServer(t, s, g, begins, func() { s.Exec(t, strings.ReplaceAll(c.righted, "$", s.Operator)) })
		})
	}
}

// One runtime root leads a Goal in a server. A copy of it is told so and can become a root of its own,
// and a Goal that nobody leads is adopted; agents work on it all the while.
func TestPositionsOfWhoLeads_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	s, dir := e2e.NewServerCase(t, "62-restored-database-incarnation", "pg-res")
	g := s.Flags(dir, "t1")
	s.MigrateToServer(t, g, "t1")
	second := filepath.Join(t.TempDir(), "runtime")
	if err := os.CopyFS(second, os.DirFS(filepath.Join(dir, "runtime"))); err != nil {
		t.Fatal(err)
	}
	inCopy := slices.Clone(g)
	inCopy[0] = "--runtime-root=" + second
	seen, _ := s.RunAnyExit(t, e2e.WithArgs(inCopy, "status"))
	if seen.Facts.Position != "this runtime root is a copy" || len(seen.Ways) != 2 {
		t.Fatalf("a copy stands at %q, with %d ways on", seen.Facts.Position, len(seen.Ways))
	}
	e2e.PreviewAndExecute(t, 0, seen.Ways[1].Argv[2:]...)
	followAdviceOnServer(t, s, inCopy, "live in a server, led from another root", nil)
	s.CommitTo(t, "meanwhile")
	e2e.RunJSON(t, 3, e2e.WithArgs(inCopy, "rollback")...)
	s.Exec(t, "SELECT set_config('loopx_migrate.turning', 'yes', FALSE);"+
		"UPDATE loopx_control_plane.loopx_migrate_fences SET lead = '', lead_name = '', epoch = 0, step = ''")
	followAdviceOnServer(t, s, g, "live in a server, led by nobody", nil)
	adopt := e2e.RunJSON(t, 3, e2e.WithArgs(g, "rollback")...)
	if adopt.ReasonCode != "not_led" || adopt.Next == nil {
		t.Fatalf("a Goal that nobody leads: %s %s", adopt.ReasonCode, adopt.Sentence)
	}
	held := e2e.RunJSON(t, 3, adopt.Next.Argv[2:]...)
	e2e.PreviewAndExecute(t, 0, held.Next.Argv[2:]...)
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, "rollback")...)
	before := fixture.TreeHash(t, second)
	if gone, exit := s.RunAnyExit(t, e2e.WithArgs(inCopy, "status")); exit == 0 || gone.Facts.Position != "taken out of the server from another root" {
		t.Errorf("on the other host status says %q and exits with %d", gone.Facts.Position, exit)
	}
	for _, command := range []string{"resume", "abort", "rollback"} {
		if got := e2e.RunJSON(t, 3, e2e.WithArgs(inCopy, command)...); got.ReasonCode != "led_elsewhere" {
			t.Errorf("%s on the other host: %s %s", command, got.ReasonCode, got.Sentence)
		}
	}
	fixture.Unchanged(t, second, before)
}

// A standby took over that lacks the last commits. status remembers what it saw, says how many are missing
// at least, and leads on; what was lost is not done again.
func TestPositionAfterAFailoverThatLostCommits_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	s, dir := e2e.NewServerCase(t, "62-restored-database-incarnation", "pg-res")
	g := s.Flags(dir, "t1")
	s.MigrateToServer(t, g, "t1")
	place, err := authority.NewPlace(filepath.Join(dir, "runtime"), s.Goal)
	if err != nil {
		t.Fatal(err)
	}
	if seen, err := manifest.Open(place).Seen(); err != nil || seen.Cursor != 2 || len(seen.Operations) != 2 {
		t.Errorf("promote remembers %+v, %v", seen, err)
	}
	s.CommitTo(t, "kept")
	todo := s.Lease(t, "lost-1", 7)
	s.CommitTo(t, "lost-2")
	e2e.RunJSON(t, 0, e2e.WithArgs(g, "status")...)
	s.Exec(t, `DELETE FROM loopx_control_plane.authority_commits WHERE cursor > 3; DELETE FROM loopx_control_plane.loopx_migrate_seals WHERE cursor > 3;
		UPDATE loopx_control_plane.authority_heads AS h SET cursor = 3, provider_revision = 3, updated_at = s.head_updated_at, head = c.projection
		FROM loopx_control_plane.authority_commits AS c JOIN loopx_control_plane.loopx_migrate_seals AS s USING (goal_id, cursor) WHERE c.cursor = 3`)
	seen := e2e.RunJSON(t, 6, e2e.WithArgs(g, "status")...)
	if seen.ReasonCode != "commits_missing" || !strings.Contains(seen.Sentence, "at least 2 are missing, after cursor 3") {
		t.Errorf("%s: %s", seen.ReasonCode, seen.Sentence)
	}
	for _, leaves := range [][]string{{"rollback"}, {"freeze", "--to", "sqlite:"}} {
		got := e2e.RunJSON(t, 6, e2e.WithArgs(g, leaves...)...)
		if got.ReasonCode != "commits_missing" || !strings.Contains(got.Sentence, "at least 2 commits are missing in the server, after cursor 3") {
			t.Errorf("%v: %s: %s", leaves, got.ReasonCode, got.Sentence)
		}
	}
	followAdviceOnServer(t, s, g, "the server lacks commits that were seen", nil)
	for _, operation := range []string{"lost-1", "lost-2"} {
		if err := s.Offer(t, operation); err == nil {
			t.Errorf("a retry of %s ran as if it were new", operation)
		}
	}
	if epoch := s.Epochs(t)[todo]; epoch < 7 {
		t.Errorf("the next lease of %s gets epoch %d, and 7 was given out", todo, epoch+1)
	}
	s.CommitTo(t, "after")
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, "rollback")...)
}

// A database has twenty Goals of one host and gets another identity: one line makes the host go on with all.
func TestOneLineAfterARotatedIdentity_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	s, dir := e2e.NewServerCase(t, "62-restored-database-incarnation", "pg-res")
	server := pgstore.Server{DSN: s.DSN(pgtest.Admin)}
	old, err := pgstore.InstalledIdentity(t.Context(), server)
	if err != nil {
		t.Fatal(err)
	}
	var goals []map[string]string
	for n := range fixture.Scale(3, 20) {
		s.Goal = fmt.Sprintf("goal-%d", n)
		goals = append(goals, map[string]string{"id": s.Goal, "repo": ".."})
		e2e.WriteFence(t, dir, s.Goal)
		s.CommitTo(t, "first")
		place, err := authority.NewPlace(filepath.Join(dir, "runtime"), s.Goal)
		if err == nil {
			err = fence.Select(place, fence.Selection{Provider: authority.KindPostgreSQL, GoalID: s.Goal, StoreIdentity: old, TenantID: "t1"})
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
	e2e.WriteFile(t, registry, text)
	host := []string{"--registry=" + registry, "--tenant=t1", "--postgres=" + s.URLForRole(s.Operator)}
	e2e.RunJSON(t, 0, e2e.WithArgs(host, "goals")...)
	if err := pgstore.RotateIdentity(t.Context(), server, old, pgstore.NewIdentity()); err != nil {
		t.Fatal(err)
	}
	e2e.RunJSON(t, 6, e2e.WithArgs(host, "goals")...)
	held := e2e.RunJSON(t, 3, e2e.WithArgs(host, "adopt", "--all")...)
	e2e.PreviewAndExecute(t, 0, held.Next.Argv[2:]...)
	e2e.RunJSON(t, 0, e2e.WithArgs(host, "goals")...)
	s.CommitTo(t, "second")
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
		if _, was := e2e.PositionsMet.Load(ran); !was {
			t.Skip("it counts what TestCrawler_Slow, TestLeftovers_Slow and TestPosition... meet: run them too")
		}
	}
	for _, row := range states.PositionsTable() {
		if _, was := e2e.PositionsMet.Load(row.Name); was != (unmet[row.Name] == "") {
			t.Errorf("%q: met %t; otherwise tested: %q", row.Name, was, unmet[row.Name])
		}
	}
}
