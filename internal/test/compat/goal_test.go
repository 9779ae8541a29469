//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, glob string) string {
	t.Helper()
	text, err := os.ReadFile(onlyMatch(t, glob))
	check(t, err)
	return string(text)
}

func onlyMatch(t *testing.T, glob string) string {
	t.Helper()
	paths, err := filepath.Glob(glob)
	if err != nil || len(paths) != 1 {
		t.Fatalf("%s matches %q: %v", glob, paths, err)
	}
	return paths[0]
}

// route is a migration from a fixture to a kind of store.
type route struct{ source, target string }

var routes = []route{{"journal", "sqlite"}, {"journal", "postgresql"}, {"legacy", "sqlite"}, {"legacy", "postgresql"}}

// goal is a copy of a fixture, driven through the JSON output of one program at a time.
type goal struct {
	route
	t       *testing.T
	program string
	dir     string
	data    string   // glob of the file that holds the Goal in its source
	to      []string // the flags that begin the migration
	env     []string
	db      *pgtest.Database
	answers map[string]answer // the last one of each label
}

type answer struct {
	Exit   int
	Status string
	Reason string `json:"reason_code"`
	Next   struct{ Argv []string }
	Facts  struct {
		Holds []struct{ Code, Record string }
	}
	text []byte
}

func newGoal(t *testing.T, program string, r route) *goal {
	g := &goal{route: r, t: t, program: program, to: []string{"--to", "sqlite:"}, answers: map[string]answer{}}
	id := "harbour-crane"
	if r.source == "legacy" {
		id, g.dir = "demo-complex", fixture.Copy(t, "legacy/complex")
		g.data, g.to = g.dir+"/project/.codex/goals/*/*.md", append(g.to, "--writers-stopped")
	} else {
		g.dir = fixture.ShortCopy(t, "goal-file-v1")
		g.data = g.dir + "/runtime/authority/file-v0/authority-store-*.json"
		// The releases refuse a Goal that still has the state of its promoted shadow.
		shadows, err := filepath.Glob(g.dir + "/runtime/authority-transition/*/shadow-management-*")
		check(t, err)
		for _, shadow := range shadows {
			check(t, os.RemoveAll(shadow))
		}
	}
	g.env = append(os.Environ(), "PATH=", "LOOPX_MIGRATE_CONFIG=off", "LOOPX_MIGRATE_OUTPUT=json",
		"LOOPX_MIGRATE_GOAL_ID="+id, "LOOPX_MIGRATE_REGISTRY="+g.dir+"/project/.loopx/registry.json")
	if r.target == "postgresql" {
		g.db = pgtest.New(t)
		g.to[1] = g.db.Cluster.URL(g.db.Name, pgtest.Admin)
		g.env = append(g.env, "LOOPX_MIGRATE_POSTGRES="+g.to[1], "LOOPX_MIGRATE_TENANT=harbour")
		g.execute("pg install")
	}
	return g
}

func (g *goal) run(label string, args ...string) (a answer) {
	g.t.Helper()
	command := exec.Command(g.program, args...)
	command.Env, command.Dir = g.env, g.dir
	out, err := command.Output()
	if json.Unmarshal(out, &a) != nil || a.Exit != command.ProcessState.ExitCode() {
		g.t.Fatalf("%q: %v\n%s", args, err, out)
	}
	a.text = out
	g.answers[label] = a
	return a
}

func (g *goal) succeed(label string, args ...string) answer {
	g.t.Helper()
	a := g.run(label, args...)
	if a.Exit != 0 {
		g.t.Fatalf("%s %q:\n%s", g.program, args, a.text)
	}
	return a
}

// expectedHolds are those that the fixtures raise. None of them gives up a commit.
var expectedHolds = []string{"loopx_0_5_1_seen", "rehearsal_missing", "needs_service_runtime", "consumer_behind",
	"legacy_read_only_in_loopx_2_1", "receipts_not_replayable", "not_led", "lease_expired_still_active", "text_over_500",
	"archived_without_role", "archived_decision_without_role"}

// execute previews a command, accepts the expected holds and runs what the preview
// prints, which it returns.
func (g *goal) execute(command string, flags ...string) []string {
	g.t.Helper()
	args := g.previewOnly(command, flags...)
	g.succeed(command, args...)
	return args
}

// previewOnly is execute without its last step.
func (g *goal) previewOnly(command string, flags ...string) []string {
	g.t.Helper()
	args := append(strings.Fields(command), flags...)
	preview := g.run(command+" preview", args...)
	if preview.Exit != 0 {
		for _, h := range preview.Facts.Holds {
			if slices.Contains(expectedHolds, h.Code) {
				args = append(args, "--accept", strings.TrimSuffix(fmt.Sprint(h.Code, ":", h.Record), ":"))
			}
		}
		if !slices.Contains(args, "--accept") {
			g.t.Fatalf("%s %q:\n%s", g.program, args, preview.text)
		}
		preview = g.succeed(command+" accepted", append(args, "--owner", "ops", "--reason", "test")...)
	}
	return preview.Next.Argv[1:]
}

// steps executes commands of a migration and returns the last one as it was run.
func (g *goal) steps(commands string) (last []string) {
	g.t.Helper()
	for command := range strings.FieldsSeq(commands) {
		switch command {
		case "ahead":
			last = g.execute("import", g.to...)
		case "freeze":
			last = g.execute(command, g.to...)
		case "cutover":
			last = g.execute(command, slices.Concat(g.to, []string{"--max-stall", "5m"})...)
		default:
			last = g.execute(command)
		}
	}
	return last
}
