//go:build compat

package compat

import (
	"database/sql"
	"encoding/json"
	"path"
	"slices"
	"strings"
	"testing"

	_ "modernc.org/sqlite"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// handovers are what a release ran, and what today's program runs afterwards.
var handovers = []struct {
	name, then, now string
	everyRoute      bool // also in a short run
}{
	{"copied/finish", "ahead", "cutover", false},
	{"copied/abort", "ahead", "abort", false},
	{"frozen/finish", "freeze", "import compare promote", false},
	{"frozen/abort", "freeze", "abort", true},
	{"imported/finish", "freeze import", "compare promote", true},
	{"imported/abort", "freeze import", "abort", false},
	{"verified/finish", "freeze import compare", "promote", false},
	{"verified/abort", "freeze import compare", "abort", true},
	{"promoted", "cutover", "", true},
	{"aborted", "freeze import abort", "cutover", false},
	{"rolled-back", "cutover rollback", "cutover", false},
}

// pinnedReleases are those that other tests name, so the short form builds them anyway.
var pinnedReleases = []string{
	unlimited, "b1effc32", firstWithService, firstWithDecisions, firstWithBackupV3, "5a0f1264", "7e91d283",
}

var latestRelease = released.Commits[len(released.Commits)-1]

// isInShortForm keeps the number of builds and cases from growing with the releases.
func isInShortForm(commit, handover string) bool {
	if commit == released.Commits[0] || commit == latestRelease {
		return true
	}
	return handover == "promoted" && slices.Contains(pinnedReleases, commit)
}

func TestGoalsLeftInEachPhase(t *testing.T) {
	t.Parallel()
	for _, commit := range released.Commits {
		for i, r := range routes {
			for _, h := range handovers {
				if h.then == "ahead" && r.source == "legacy" || i > 0 && !h.everyRoute && !fixture.Long() {
					continue
				}
				if !fixture.Long() && !isInShortForm(commit, h.name) {
					continue
				}
				t.Run(path.Join(commit, r.source+"-"+r.target, h.name), func(t *testing.T) {
					t.Parallel()
					takeOver(newGoal(t, released.Program(t, commit, "loopx-migrate"), r), commit, h.then, h.now)
				})
			}
		}
	}
}

func takeOver(g *goal, commit, then, now string) {
	t, original := g.t, read(g.t, g.data)
	last := g.steps(then)
	if now == "" {
		g.succeed("report", "report", "--to", "evidence")
	}

	g.program = fixture.Program(t, "loopx-migrate")
	if g.db != nil && commit == released.Commits[0] && now != "abort" { // the steps of docs/upgrade.md
		g.execute("pg install")
		if now == "" {
			g.execute("adopt")
		}
	}
	if replay := g.succeed("replay", last...); !strings.Contains(string(replay.text), `"replayed": true`) {
		t.Errorf("the stored outcome was not replayed:\n%s", replay.text)
	}
	if now == "" {
		g.succeed("evidence", "evidence", "verify", "evidence")
	}
	g.succeed("verify", "manifest", "verify")
	g.steps(now)
	if now != "abort" {
		g.succeed("status", "status")
		g.succeed("verify", "manifest", "verify")
		g.requireHistory(original)
		g.steps("rollback")
		g.succeed("verify", "manifest", "verify")
	}
	g.requireAttempts(then + " " + now)
	g.succeed("status", "status")
	if g.source == "journal" && read(t, g.data) != original {
		t.Error("the journal is not what it was before the migration")
	}
	for line := range strings.Lines(original) {
		if strings.HasPrefix(line, "- [") && !strings.Contains(read(t, g.data), line) {
			t.Errorf("the state file lost %q", line)
		}
	}
}

// requireAttempts compares the history in manifest show with the commands that both programs ran. Unless the last
// of them is an abort, a rollback has followed.
func (g *goal) requireAttempts(commands string) {
	results := map[string]string{
		"cutover": "migration done", "promote": "migration done", "abort": "migration aborted", "rollback": "rollback done",
	}
	if !strings.HasSuffix(commands, "abort") {
		commands += " rollback"
	}
	var want, got []string
	for command := range strings.FieldsSeq(commands) {
		if result, endsAttempt := results[command]; endsAttempt {
			want = append(want, result)
		}
	}
	var shown struct {
		Facts struct {
			History []struct{ Action, Result, Principal string }
		}
	}
	check(g.t, json.Unmarshal(g.succeed("history", "manifest", "show").text, &shown))
	for _, attempt := range shown.Facts.History {
		if attempt.Action != "adopt" && attempt.Principal != "" {
			got = append(got, attempt.Action+" "+attempt.Result)
		}
	}
	if !slices.Equal(got, want) {
		g.t.Errorf("the history is %q, want %q", got, want)
	}
}

// requireHistory reads the target with plain SQL and compares it with the journal.
func (g *goal) requireHistory(journal string) {
	if g.source != "journal" {
		return
	}
	var source struct {
		Committed []struct {
			ID string `json:"operation_id"`
		}
	}
	check(g.t, json.Unmarshal([]byte(journal), &source))
	var want []string
	for _, commit := range source.Committed {
		want = append(want, commit.ID)
	}
	const query = "SELECT string_agg(operation_id, ' ' ORDER BY cursor) FROM "
	var got string
	if g.db != nil {
		got = g.db.Text(g.t, query+"loopx_control_plane.authority_commits")
	} else {
		db, err := sql.Open("sqlite", onlyMatch(g.t, g.dir+"/runtime/authority/sqlite-v0/*.sqlite"))
		check(g.t, err)
		defer db.Close()
		check(g.t, db.QueryRow(query+"commits").Scan(&got))
	}
	if got != strings.Join(want, " ") {
		g.t.Errorf("the target has operations %s, want %s", got, want)
	}
}
