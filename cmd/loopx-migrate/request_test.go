package main

import (
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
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
	administer := func(server string, r request.Request) (*output.Answer, error) {
		e := newEnv("loopx-migrate", io.Discard, io.Discard)
		e.globals.postgres = server
		return e.previewOrExecuteSQL(r, plan, cmdline.Line{}, func() error { ran++; return nil })
	}
	preview, err := administer("postgres://ada@staging/loopx", request.Request{OperationID: "op-1"})
	if err != nil {
		t.Fatal(err)
	}
	line := request.Request{OperationID: "op-1", Execute: true, PlanDigest: preview.Facts["plan_digest"].(string)}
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
	takesID := func(c argparse.Command) bool {
		return slices.ContainsFunc(c.Flags, func(f argparse.Flag) bool { return f.Name == "operation-id" })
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
func fullRequest(t *testing.T) request.Request {
	r := request.Request{Command: "cutover", OperationID: "op-1", Execute: true, PlanDigest: "sha256:00", Through: 7,
		To:     request.Target{Kind: "postgresql", Server: "postgres://db/loopx", Tenant: "acme"},
		Accept: []manifest.Accepted{{Hold: "text_over_500", Record: "todo_1", Owner: "ops", Reason: "it is long"}},
		Parity: parity.Options{MinimumOperations: 3, RequireEventKinds: []string{"a", "b"}, PageSizes: []int{5}},
		Follow: true, For: time.Minute, WritersStopped: true, HandoffMode: "soft_claim", MaxStall: 1500 * time.Millisecond, Wait: time.Hour,
		UpgradeJournal: true, Demand: hold.Prerequisites{File: "r.json", Required: true, MaxAge: 2 * time.Hour},
		Principal: "os:ann",
		Free:      []string{"retired/mig-1", "staging/mig-1"}, Store: "file:1", Detach: true,
		TakeLead: true, WithoutRecord: true, CheckLoopX: true, Backup: "/b.tar.gz", HandOver: true,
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
		if line := request.Spell(request.Request{Command: command, Backup: want.Backup}).Argv(); !slices.Equal(line[1:], spelled) {
			t.Errorf("the backup is spelled %q", line)
		}
	}
	want.Backup = "" // it takes the place of To
	want.Principal = ""
	want.To = request.Target{} // like the backup, these two are read by each command; see preview_test.go
	spelled := request.Spell(want)
	got := request.Request{Command: want.Command}
	for _, c := range describeProgram(newEnv("loopx-migrate", nil, nil).app()).Commands {
		own := spelled.WithoutFunc(func(o cmdline.Option) bool {
			return !slices.ContainsFunc(c.Flags, func(f argparse.Flag) bool { return f.Name == o.Name })
		})
		if !own.Has("execute", "check-loopx") {
			continue
		}
		_, read := readRequest(t, withAnyArgument(cmdline.New(c.Name, own.Options...), c).Argv())
		for field, value := range reflect.ValueOf(read).Fields() {
			if !value.IsZero() && field.Name != "Command" {
				assert.Equal(t, reflect.ValueOf(want).FieldByIndex(field.Index).Interface(), value.Interface(), c.Name)
				reflect.ValueOf(&got).Elem().FieldByIndex(field.Index).Set(value)
			}
		}
	}
	assert.Equal(t, want, got, "no command reads a field")
}

func withAnyArgument(line cmdline.Line, c argparse.Command) cmdline.Line {
	if c.Arguments == "" {
		return line
	}
	return line.WithArgument("os:ann")
}

// readRequest takes a command through both parsers, as the program does, and does not run it.
func readRequest(t *testing.T, argv []string) (line cmdline.Line, r request.Request) {
	t.Helper()
	app := newEnv("loopx-migrate", io.Discard, io.Discard).app()
	line, err := argparse.Read(describeProgram(app), argv, nil)
	require.NoError(t, err, "%q", argv)
	command := app.Command(line.Name())
	if len(line.Words) > 1 {
		command = command.Command(line.Words[1])
	}
	command.Action = func(c *cli.Context) (err error) {
		r, err = request.Read(line.Name(), c)
		return err
	}
	require.NoError(t, app.Run(append([]string{app.Name}, line.Argv()...)), "%q", argv)
	return line, r
}

var awkwardValues = []string{"--yes", "--", "-", "-h", "--reason=x", "false", "true", "a=b", "=", "a,b", "it's \"so\"", "$(id) *",
	"two\nlines", "größer", "help", "cutover", "hard_lease"}

// typeAtRandom returns a command with random switches and texts, and the flags that it means.
func typeAtRandom(rng *rand.Rand, name string, c argparse.Command) (argv []string, meant map[string]string) {
	argv, meant = withAnyArgument(cmdline.New(name), c).Argv(), map[string]string{}
	texts := []string{"owner", "reason", "operation-id", "rehearsal", "free", "take", "require-event-kind", "runtime-role"}
	for _, i := range rng.Perm(len(c.Flags)) {
		f, value := c.Flags[i], awkwardValues[rng.IntN(len(awkwardValues))]
		if f.Name == "accept" {
			value = "text_over_500:" + value
		}
		switch {
		case f.Kind == argparse.Switch && rng.IntN(2) == 0:
			argv = append(argv, "--"+f.Name+"=false")
		case f.Kind == argparse.Switch:
			argv = append(argv, "--"+f.Name+[]string{"", "=true"}[rng.IntN(2)])
			meant[f.Name] = ""
		case !slices.Contains(texts, f.Name) && f.Name != "accept":
		case strings.HasPrefix(value, "--") || rng.IntN(2) == 0:
			argv = append(argv, "--"+f.Name+"="+value)
			meant[f.Name] = value
		default:
			argv = append(argv, "--"+f.Name, value)
			meant[f.Name] = value
		}
	}
	return argv, meant
}

func TestAwkwardValuesAndFalseSwitchesSurviveTheRoundTrip(t *testing.T) {
	t.Parallel()
	commands := changingCommands(describeProgram(newEnv("loopx-migrate", nil, nil).app()).Commands, "")
	names := slices.Sorted(maps.Keys(commands))
	for seed := range 400 {
		rng, name := rand.New(rand.NewPCG(uint64(seed), 0)), names[seed%len(names)]
		argv, meant := typeAtRandom(rng, name, commands[name])

		typed, want := readRequest(t, argv)
		found := map[string]string{}
		for _, option := range typed.Options {
			found[option.Name] = option.Value
		}
		require.Equal(t, meant, found, "seed %d", seed)
		require.Equal(t, typed, cmdline.Split(typed.Argv()), "seed %d", seed)

		printed := cmdline.New(name, request.Spell(want).Options...)
		argument := "os:ann"
		if name == "restore" {
			argument = awkwardValues[rng.IntN(len(awkwardValues))]
		}
		if commands[name].Arguments != "" && argument != "--" { // a file of that name needs a folder
			printed = printed.WithArgument(argument)
		} else {
			printed = withAnyArgument(printed, commands[name])
		}
		advised := cmdline.Split(printed.Argv()).Without("yes").With(cmdline.On("confirm"))
		_, got := readRequest(t, output.Lines{}.Line(advised.Argv()))
		if !want.Execute {
			want.OperationID = "" // each preview has a new one
		}
		require.Equal(t, want, got, "seed %d", seed)
	}
}

// The keys are those that release b1effc32 stored, and hand_over.
func TestFingerprintKeys(t *testing.T) {
	t.Parallel()
	r := fullRequest(t)
	want := map[string]string{"plan": "sha256:00", "place": r.To.LocationDigest(),
		"parity": `3 ["a" "b"] [5]`, "to": "postgresql", "tenant": "acme",
		"through": "7", "writers_stopped": "true", "without_record": "true", "detach": "true", "take_the_lead": "true", "upgrade_journal": "true",
		"hand_over": "true", "follow": "true", "max_stall": "1.5s", "principal": "os:ann", "store_identity": "file:1", "handoff_mode": "soft_claim",
		"require_rehearsal": "true", "rehearsal_max_age": "2h0m0s", "accept text_over_500:todo_1": "ops: it is long"}
	if got := request.Arguments(r); !maps.Equal(got, want) {
		t.Errorf("got %v", got)
	}
	want = map[string]string{"plan": "p", "place": "", "parity": "", "to": "", "tenant": "", "through": "0"}
	if got := request.Arguments(request.Request{PlanDigest: "p"}); !maps.Equal(got, want) {
		t.Errorf("got %v", got)
	}
	if got := request.Ignored(request.Request{Command: "cutover", UpgradeJournal: true, TakeLead: true, Wait: 1}); !slices.Equal(got, []string{"upgrade-journal", "take-the-lead"}) {
		t.Errorf("ignored: %q", got)
	}
}
