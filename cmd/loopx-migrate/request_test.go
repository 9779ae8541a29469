package main

import (
	"errors"
	"flag"
	"io"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/cli/request"
	"github.com/loopx-project/loopx-migrate/internal/sharing/gateway"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

// A line that a preview printed is run in another folder, where there is a Goal of the same name: a copy, or
// another project's. That one was not previewed.
func TestPreviewedForAnotherFolder(t *testing.T) {
	t.Parallel()
	accepted := []string{"--writers-stopped", "--handoff-mode=hard_lease", "--accept=lease_expired_still_active", "--accept=loopx_0_5_1_seen", "--owner=ops", "--reason=known"}
	for name, c := range map[string]struct {
		fixture, goal string
		line          []string
	}{
		"legacy files": {filepath.Join("legacy", "small"), "demo-small", append([]string{"cutover", "--to=sqlite:"}, accepted...)},
		"journal":      {"goal-file-v1", "harbour-crane", []string{"freeze", "--to=sqlite:"}},
		"grant":        {"goal-file-v1", "harbour-crane", []string{"grant", "os:#54322"}},
	} {
		t.Run(name, func(t *testing.T) {
			here, there := fixture.Copy(t, c.fixture), fixture.Copy(t, c.fixture)
			before := fixture.TreeHash(t, there)
			line := e2e.RunJSON(t, 0, e2e.WithArgs(e2e.GoalFlags(here, c.goal), c.line...)...).Next.Argv[2:]
			for i := range line {
				line[i] = strings.ReplaceAll(line[i], here, there)
			}
			if got := e2e.RunJSON(t, 5, line...); got.ReasonCode != "plan_changed" {
				t.Errorf("%s", got.ReasonCode)
			}
			for _, change := range before.Diff(fixture.TreeHash(t, there)) {
				if !strings.Contains(change, "authority-transition") || strings.Contains(change, "grants") { // the refusal is stored
					t.Errorf("changed: %s", change)
				}
			}
		})
	}
}

// Nor is SQL run on another database than the one that it was previewed for, as whoever it is run.
func TestPreviewedForAnotherDatabase(t *testing.T) {
	t.Parallel()
	plan, ran := pgstore.UninstallPlan(), 0
	administer := func(server string, r cutover.Request) (*answer.Answer, error) {
		e := newEnv("loopx-migrate", io.Discard, io.Discard)
		e.globals.postgres = server
		return e.previewOrExecuteSQL(r, plan, cmdline.Line{}, func() error { ran++; return nil })
	}
	preview, err := administer("postgres://ada@staging/loopx", cutover.Request{OperationID: "op-1"})
	if err != nil {
		t.Fatal(err)
	}
	line := cutover.Request{OperationID: "op-1", Execute: true, PlanDigest: preview.Facts["plan_digest"].(string)}
	if _, err := administer("postgres://ada@production/loopx", line); err == nil || ran != 0 {
		t.Errorf("it ran on another server: %v", err)
	}
	if _, err := administer("postgres://bob@staging/loopx", line); err != nil || ran != 1 {
		t.Errorf("it does not run as another role: %v", err)
	}
}

// repeat previews a command, and runs the printed command twice.
func repeat(t *testing.T, args ...string) {
	t.Helper()
	line := e2e.RunJSON(t, 0, args...).Next.Argv[2:]
	if first, second := e2e.RunJSON(t, 0, line...), e2e.RunJSON(t, 0, line...); first.Status != "done" || second.Status != "replayed" {
		t.Errorf("%v: %s, then %s", args, first.Status, second.Status)
	}
}

func TestEveryOperationIsReplayedOrAnException_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	// These need a scene of their own: heads.txtar, prune.txtar, and the tests of packages cutover and transfer.
	covered := []string{"upgrade-head", "rebind", "prune", "resume", "adopt"}
	b := fixture.NewBakery(t, fixture.BakeryState)
	file, other := filepath.Join(t.TempDir(), "bakery.tar.gz"), "--registry="+filepath.Join(t.TempDir(), ".loopx", "registry.json")
	for _, line := range []string{
		"cutover --to=file --writers-stopped", "freeze --to=sqlite", "abort", "freeze --to=sqlite", "import", "compare", "promote", "rollback",
		"grant os:#4242", "revoke os:#4242", "export --hand-over --to=backup:" + file,
	} {
		repeat(t, append(strings.Fields(line), "--registry="+b.Registry)...)
		covered = append(covered, strings.Fields(line)[0])
	}
	repeat(t, "restore", file, other, "--runtime-root="+t.TempDir())
	repeat(t, "leave", "--registry="+joinedBakery(t).Registry)
	covered = append(covered, "restore", "leave")

	manual, err := os.ReadFile(filepath.Join(fixture.Root(t), "docs", "command-line.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, exceptions, _ := strings.Cut(string(manual), "### Repeating a command")
	exceptions, _, _ = strings.Cut(exceptions, "store no success")
	takesID := func(c cmdline.Command) bool {
		return slices.ContainsFunc(c.Flags, func(f cmdline.Flag) bool { return f.Name == "operation-id" })
	}
	for _, c := range describeProgram(newEnv("loopx-migrate", nil, nil).app()).Commands {
		if (takesID(c) || slices.ContainsFunc(c.Commands, takesID)) && !slices.Contains(covered, c.Name) && !strings.Contains(exceptions, "`"+c.Name+"`") {
			t.Errorf("%s takes an operation id, and is neither repeated here nor among the manual's exceptions", c.Name)
		}
	}
}

// joinedBakery has joined a service, and lost its token.
func joinedBakery(t *testing.T) fixture.Bakery {
	b := fixture.NewBakery(t, fixture.BakeryState)
	place, err := authority.NewPlace(filepath.Join(b.Dir, "runtime"), "bakery")
	link := gateway.Link{Alias: "postgresql:0123456789abcdef0123456789abcdef"}
	link.GoalID = "bakery"
	if err = errors.Join(err, os.MkdirAll(filepath.Dir(place.Selector()), 0o700), fence.Select(place, link.Selection())); err != nil {
		t.Fatal(err)
	}
	return b
}

// fullRequest fails the test if Request has a field that it leaves unset.
func fullRequest(t *testing.T) cutover.Request {
	r := cutover.Request{Command: "cutover", OperationID: "op-1", Execute: true, PlanDigest: "sha256:00", Through: 7,
		To:     cutover.Target{Kind: "postgresql", Server: "postgres://db/loopx", Tenant: "acme"},
		Accept: []manifest.Accepted{{Hold: "text_over_500", Record: "todo_1", Owner: "ops", Reason: "it is long"}},
		Parity: cutover.ParityOptions{MinimumOperations: 3, RequireEventKinds: []string{"a", "b"}, PageSizes: []int{5}},
		Follow: true, For: time.Minute, WritersStopped: true, HandoffMode: "soft_claim", MaxStall: 1500 * time.Millisecond, Wait: time.Hour,
		UpgradeJournal: true, Demand: hold.Demand{File: "r.json", Required: true, MaxAge: 2 * time.Hour}, Principal: "os:ann",
		Free: []string{"retired/mig-1", "staging/mig-1"}, Store: "file:1", Detach: true, TakeLead: true, WithoutRecord: true, CheckLoopX: true, Backup: "/b.tar.gz", HandOver: true,
		Take: []string{"host", "backup:project/a b.md"}}
	for field, value := range reflect.ValueOf(r).Fields() {
		if value.IsZero() {
			t.Fatalf("set Request.%s here", field.Name)
		}
	}
	return r
}

// --yes executes what is printed, so a field that is not spelled would never reach the execution.
func TestEveryRequestFieldSurvivesItsSpelling(t *testing.T) {
	t.Parallel()
	want := fullRequest(t)
	for command, spelled := range map[string][]string{"restore": {want.Backup}, "export": {"--to", "backup:" + want.Backup}} {
		if line := request.Spell(cutover.Request{Command: command, Backup: want.Backup}).Argv(); !slices.Equal(line[1:], spelled) {
			t.Errorf("the backup is spelled %q", line)
		}
	}
	want.Backup = "" // it takes the place of To
	set, app := flag.NewFlagSet("all", flag.ContinueOnError), newEnv("loopx-migrate", io.Discard, io.Discard).app()
	flags := app.Flags
	for _, command := range app.Commands {
		flags = append(flags, command.Flags...)
	}
	for _, f := range flags {
		if set.Lookup(f.Names()[0]) == nil {
			if err := f.Apply(set); err != nil {
				t.Fatal(err)
			}
		}
	}
	line := request.Spell(want).Argv()
	if err := set.Parse(line[2:]); err != nil || set.NArg() > 0 {
		t.Fatalf("%q: %v", line, err)
	}
	c := cli.NewContext(app, set, nil)
	got, err := request.Read(line[0], c)
	got.Principal, got.To = line[1], cutover.Target{Kind: "postgresql", Server: c.String("to"), Tenant: c.String("tenant")}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%q reads as\n%+v, %v; want\n%+v", line, got, err, want)
	}
}

// The keys are those that release b1effc32 stored, and hand_over.
func TestFingerprintKeys(t *testing.T) {
	t.Parallel()
	r := fullRequest(t)
	want := map[string]string{"plan": "sha256:00", "place": r.To.Place(), "parity": `3 ["a" "b"] [5]`, "to": "postgresql", "tenant": "acme",
		"through": "7", "writers_stopped": "true", "without_record": "true", "detach": "true", "take_the_lead": "true", "upgrade_journal": "true",
		"hand_over": "true", "follow": "true", "max_stall": "1.5s", "principal": "os:ann", "store_identity": "file:1", "handoff_mode": "soft_claim",
		"require_rehearsal": "true", "rehearsal_max_age": "2h0m0s", "accept text_over_500:todo_1": "ops: it is long"}
	if got := request.Arguments(r); !maps.Equal(got, want) {
		t.Errorf("got %v", got)
	}
	want = map[string]string{"plan": "p", "place": "", "parity": "", "to": "", "tenant": "", "through": "0"}
	if got := request.Arguments(cutover.Request{PlanDigest: "p"}); !maps.Equal(got, want) {
		t.Errorf("got %v", got)
	}
	if got := request.Ignored(cutover.Request{Command: "cutover", UpgradeJournal: true, TakeLead: true, Wait: 1}); !slices.Equal(got, []string{"upgrade-journal", "take-the-lead"}) {
		t.Errorf("ignored: %q", got)
	}
}
