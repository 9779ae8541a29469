package main

import (
	"flag"
	"io"
	"maps"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/request"
	"github.com/loopx-project/loopx-migrate/manifest"
)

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
