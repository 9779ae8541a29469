//go:build interop && linux

package interop

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/commandcheck"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// readHeadInSQLite returns the head of a Goal that a release has made, after moving it there if necessary.
func readHeadInSQLite(t *testing.T, release string) head.Head {
	d := newInstalledGoal(t, release)
	cutover := cutoverTo("sqlite:", "--writers-stopped", "--no-loopx-check")
	if release < "1.2" {
		cutover = withAccepted(cutover, "loopx_0_5_1_seen")
	}
	if release < "1.4" {
		d.execute(cutover...).OK(t)
	}
	place, err := authority.NewPlace(d.runtime(), goalID)
	require.NoError(t, err)
	ref := (&storeops.Goal{Place: place}).Ref(authority.KindSQLite, driver.AccessReadOnly)
	now, err := storeops.Query(t.Context(), stores.Opener{}, ref, authority.History.Load)
	require.NoError(t, err)
	return head.Of(now.Projection)
}

// listStrictChecks returns the probes of a strict rehearsal, without its other steps.
func listStrictChecks(t *testing.T, path string, kind authority.Kind, like head.Head) []commandcheck.ProbeCheck {
	installation := &loopx.Installation{Program: path}
	found, err := installation.Find(t.Context())
	require.NoError(t, err)
	session, err := installation.Isolated(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, session.Close()) })
	session.ShareImports()
	prober, err := commandcheck.NewProber(t.Context(), commandcheck.ProbeCopy{
		Dir:     clitest.TempDir(t),
		Stores:  stores.Opener{},
		Session: session,
		Release: found.Release,
		Kind:    kind,
		Head:    like,
	})
	require.NoError(t, err)
	return prober.ListChecks(commandcheck.All)
}

func TestSoundReleasesPassEveryProbe_Slow(t *testing.T) {
	t.Parallel()
	for release := range strings.FieldsSeq("1.1.0 1.2.0 1.2.4 1.3.0 1.4.2 2.0.0 2.1.1") {
		if !available(release) {
			continue
		}
		for _, kind := range []authority.Kind{authority.KindSQLite, authority.KindFile} {
			t.Run(release+"/"+string(kind), func(t *testing.T) {
				path := environmentOf(release) + "/bin/loopx"
				var refused uint64
				for _, check := range listStrictChecks(t, path, kind, readHeadInSQLite(t, release)) {
					result, err := check.Run(t.Context())
					require.NoError(t, err)
					refused += result.Refused
					for _, o := range result.Outcomes {
						t.Log(o.Command, o.Refusal)
						if o.Unchecked != "" || len(o.Differences) > 0 {
							t.Errorf("false alarm: %s %v", o.Unchecked, o.Differences)
						}
					}
				}
				assert.Greater(t, refused, uint64(80), "too few requests were sent")
			})
		}
	}
}

// rehearsesWithProbes asks for the probes, which the tests' programs otherwise send only in a long run.
func (d *installedGoal) rehearsesWithProbes(t *testing.T, path string, flags ...string) clitest.Result {
	argv := []string{program(t, built), "--registry", d.registry(), "--goal-id", goalID, "--loopx", path,
		"rehearse", "--operations=1", "--details"}
	return testHost(t).With("LOOPX_MIGRATE_LONG=1").Run(append(argv, flags...)...)
}

// wantCauses compares the causes on a screen with texts of the form "COMMAND: FIELD".
func wantCauses(t *testing.T, screen clitest.Result, want ...string) {
	t.Helper()
	cause := regexp.MustCompile(`\n +command +(.*)\n(?: +Todo .*\n)? +field +(.*)`)
	var got []string
	for _, match := range cause.FindAllStringSubmatch(screen.Stdout, -1) {
		got = append(got, match[1]+": "+match[2])
	}
	assert.Equal(t, 4, screen.Exit, "wrong exit status")
	assert.ElementsMatch(t, want, got, screen.Stdout)
}

// The causes must be exactly these, so the remaining probes raise no false alarm.
func TestStrictRehearsalFindsRequestsThatLoopXMishandles(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.disable(t, loopxRefusal{module: acquireRules, line: 374, name: "live lease"})
	c.disable(t, loopxRefusal{module: "task_lease_lifecycle.ts", line: 165, name: "it commits, and only then refuses"})
	c.plant(t, fault("", "an operation id is ignored", "", `operation_id if operation_id is not None else f`, `f`).
		in("../todos/provider_create.py"))
	c.plant(t, fault("", "an approval unblocks nothing", "", `updates.status = "open";`, ``).
		in("../todos/user_completion.ts"))
	c.plant(t, fault("", "no lease expires", "", `leaseIsActive(lease, at)`, `lease?.status === "active"`).
		in("../work_items/task_lease_inspection.ts"))

	screen := newInstalledGoal(t, packaged).rehearsesWithProbes(t, c.program, "--strict")

	wantCauses(t, screen,
		"task-lease acquire: answer, when sent on another agent's lease",
		"todo claim --task-lease-idempotency-key: answer, when sent on another agent's lease",
		"task-lease renew: lease.version, when sent on a Todo that waits for another",
		"todo add: answer, when sent again",
		"todo complete --decision-outcome approve: status",
		"task-lease inspect: active")
}

func TestOrdinaryRehearsalFindsAStolenLeaseAndAFallbackToMarkdown_Slow(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.disable(t, loopxRefusal{module: acquireRules, line: 374, name: "live lease"})
	c.plant(t, fallbackToMarkdown)

	screen := newInstalledGoal(t, packaged).rehearsesWithProbes(t, c.program)

	assert.NotContains(t, screen.Stdout, "Arm at fault")
	wantCauses(t, screen,
		"task-lease acquire: answer, when sent on another agent's lease",
		"todo list: answer, when sent without the store")
}

func TestOrdinaryRehearsalFindsAStaleStateFile_Slow(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.plant(t, fault("", "rendering fails", "", `delivery = project_current`, `delivery = 1 / 0 or project_current`).
		in("../todos/provider_projection.py"))

	wantCauses(t, newInstalledGoal(t, packaged).rehearsesWithProbes(t, c.program), "todo add: state file")
}

func TestShortenedStateFileCountsAsUpdated_Slow(t *testing.T) {
	t.Parallel()
	checks := listStrictChecks(t, laterLoopX(t), authority.KindSQLite, readHeadInSQLite(t, packaged))
	i := slices.IndexFunc(checks, func(c commandcheck.ProbeCheck) bool { return c.Name == "the state file" })

	result, err := checks[i].Run(t.Context())

	require.NoError(t, err)
	assert.Empty(t, result.Outcomes[0].Unchecked)
	assert.Empty(t, result.Outcomes[0].Differences)
}

var fallbackToMarkdown = fault("", "a lost store counts as none", "", "def read_canonical_todos_if_promoted(", `
def read_canonical_todos_if_promoted(**arguments):
    try:
        return read_from_store(**arguments)
    except LocalCoordinationAuthorityUnavailable:
        return None

def read_from_store(`).in("local_authority.py")

func TestRevisedObjectiveIsExcusedButMustSurviveCommands_Slow(t *testing.T) {
	t.Parallel()
	d := newInstalledGoal(t, packaged)
	document := filepath.Join(t.TempDir(), "objective.json")
	layFile(t, document, []byte(`{"objective":"Ship more","reason":"It sells","source_ref":"note:1"}`))
	revision := d.ask("todo", "list").OK(t).Str("authority_read", "provider_revision")
	d.ask("goal-acceptance", "revise-objective", "--document", document, "--operation-id", "revise",
		"--expected-provider-revision", revision, "--execute").OK(t)

	a, report := d.rehearsesWith(t, d.path, "file", "--strict")

	a.Want(t, 0, "goal_objective_review_required")
	wantEveryCommandChecked(t, report)

	c := newCheckout(t)
	c.plant(t, fault("", "the objective is dropped", "", `projection: head.head,`,
		`projection: (({goal_objective, ...rest}) => rest)(head.head),`).in("todo_create.ts"))

	wantCauses(t, d.rehearsesOnScreen(t, c.program), "todo add: head.goal_objective")
}

func TestRehearsalUsesTheAgentsCompileCache_Slow(t *testing.T) {
	t.Parallel()
	d, tmp := newInstalledGoal(t, newest), t.TempDir()
	user := fixture.SHA256([]byte(strconv.Itoa(os.Geteuid())))[:12]
	cache := filepath.Join(tmp, "loopx-effect-runtime-"+user, "compile-cache")
	require.NoError(t, os.MkdirAll(cache, 0o700))
	argv := append(d.rehearsal(program(t, built), "file").Args, "--operations=1")

	testHost(t).With("TMPDIR="+tmp, "NODE_COMPILE_CACHE=").Run(argv...).OK(t)

	entries, err := filepath.Glob(filepath.Join(cache, "*", "*"))
	require.NoError(t, err)
	assert.NotEmpty(t, entries, "Node.js has written nothing to the cache")
}
