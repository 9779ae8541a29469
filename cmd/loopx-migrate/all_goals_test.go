package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func TestAllContinuesAfterAKill_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := e2e.NewManyGoals(t, 15)
	l.Write(3, "legacy", e2e.UnknownKey)
	l.Write(4, "hard_lease", "Keep the mode")
	before := fixture.TreeHash(t, l.Home)
	l.RunCLI(e2e.MigrateAll).Want(t, 3).
		WantMatch(t, `g03 .* as soft_claim, if confirmed`, `g03: .* a key that LoopX ignores.*metadata_key_unknown`,
			`g04 .* migrate\n`, `g05 .* migrate, as soft_claim`, `14 ready, 1 unconfirmed`)
	l.RunCLI("cutover --all --to sqlite --yes").Want(t, 3).WantMatch(t, `15 unconfirmed`)
	fixture.Unchanged(t, l.Home, before)

	// Two smaller machines tell how many effects the first move has, and how many each later one.
	one := "--registry=" + filepath.Join(e2e.NewManyGoals(t, 1).Home, ".loopx", "registry.global.json")
	two := "--registry=" + filepath.Join(e2e.NewManyGoals(t, 2).Home, ".loopx", "registry.global.json")
	for _, command := range []string{e2e.MigrateAll, e2e.RevertAll} {
		args := strings.Fields(command + " --yes")
		first := e2e.Effects(t, e2e.WithArgs(args, one, "--loopx=none")...)
		later := e2e.EffectLines(t, e2e.WithArgs(args, two, "--loopx=none")...)[first:]
		freeze := slices.IndexFunc(later, regexp.MustCompile(`rename .*provider-`).MatchString)
		if got := e2e.StartWithFaults(l.With(fmt.Sprint("LM_FAULT=kill:", first+5*len(later)+freeze+3)), args...).Wait(); got.Exit != -1 {
			t.Fatalf("it was not killed: %+v", got)
		}
		l.RunCLI("status --all").Want(t, 6).WantMatch(t, `g07: .* \(step_unfinished\)`)
		if command == e2e.MigrateAll {
			l.RunCLI(command+" --yes").Want(t, 3).
				WantMatch(t, `g07 .* finish the interrupted move`, `8 done, 1 unconfirmed, 6 skipped`)
			l.RunCLI("status --all").OK(t).WantMatch(t, `(?s)(SQLite +yes.*){14}`, `g03 +Markdown files +yes`)
			l.RunCLI("rollback --all --since 2999-01-01 --yes").OK(t).
				WantMatch(t, `g00 +SQLite +\d{4}-\d\d-\d\d \d\d:\d\d +skip: migrated earlier`, `15 skipped`)
		}
	}
	l.RunCLI(e2e.RevertAll+" --since 1d --yes").OK(t).WantMatch(t, `8 done, 7 skipped`)
	l.RunCLI("inspect --all").Want(t, 3).
		WantMatch(t, `(?s)(Markdown files +no holds.*){14}`, `g03: .* \(metadata_key_unknown\)`)
	if text, err := os.ReadFile(l.StateFile(4)); err != nil || !bytes.Contains(text, []byte("hard_lease")) || !bytes.Contains(text, []byte("Keep the mode")) {
		t.Errorf("%v\n%s", err, text)
	}
}

func TestAllStopsAtAFailureAndSharesTheJournalIdentity(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := e2e.NewManyGoals(t, 3)
	l.RunCLI(strings.Replace(e2e.MigrateAll, "5m", "1ns", 1)+" --yes").Want(t, 3).
		WantMatch(t, `stall_too_long`, `3 blocked`, `--max-stall[= ]\d+s`)
	place, err := authority.NewPlace(filepath.Join(l.Home, ".loopx"), "g00")
	require.NoError(t, err)
	require.NoError(t, os.MkdirAll(place.Migration(), 0o700))
	lock, err := lockfile.AcquireKernel(t.Context(), manifest.Open(place).OperatorLock(), 0, "loopx-migrate prune")
	require.NoError(t, err)
	l.RunCLI(e2e.MigrateAll+" --yes --lock-timeout 1ms").Want(t, 7).
		WantMatch(t, `g00: .*lock_timeout`, `1 failed, 2 ready`)
	require.NoError(t, lock.Release())
	l.RunCLI(e2e.MigrateAll+" --yes --output json").OK(t).WantMatch(t, `"done": 3`)
	l.RunCLI("cutover --all --to file --yes").OK(t).WantMatch(t, `3 done`)
}

func TestConfirmationFlagsAreCheckedFirst(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	before := fixture.TreeHash(t, l.Home)
	for command, code := range map[string]string{
		"cutover --to sqlite --confirm":                       "terminal_required",
		"cutover --to sqlite --confirm --yes":                 "flags_exclude",
		"cutover --to sqlite --yes --execute":                 "flags_exclude",
		"cutover --to sqlite --all --goal-id g00":             "flags_exclude",
		"cutover --all --yes":                                 "target_required",
		"cutover --all --to postgres":                         "store_url_invalid",
		"cutover --to sqlite --yes --accept text_over_500":    "acceptance_unowned",
		"rollback --since yesterday":                          "flag_value",
		"rollback --all --since yesterday":                    "flag_value",
		"rollback --all --accept target_rewound:3 --reason x": "hold_accepted_by_record",
		"explain help":                                        "argument_invalid",
		"status --yes":                                        "unknown_flag",
	} {
		l.RunCLI(command).Want(t, 2).WantMatch(t, code)
	}
	l.RunCLI("cutover --to sqlite --yes").Want(t, 3, "handoff_mode_unsaid", "writers_not_stopped")
	l.With("LOOPX_MIGRATE_YES=true").RunCLI(e2e.MigrateAll)
	fixture.Unchanged(t, l.Home, before)
}

func TestPreviewOfAllGoalsProposesNoSingleHandoffMode(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 2)

	l.RunCLI("cutover --all --to sqlite").Want(t, 3, "Add `--handoff-mode auto`").
		WantAbsent(t, "--handoff-mode soft_claim", "--handoff-mode hard_lease")
}

func TestEverySpellingOfAStoreIsTaken(t *testing.T) {
	t.Parallel()
	program := describeProgram(newEnv("loopx-migrate", nil, nil).app())
	for typed, want := range map[string]string{"sqlite": "sqlite", "SQLite:": "sqlite", "file:": "file", "postgres": "postgresql", "postgresql:": "postgresql"} {
		for _, command := range []string{"soak start --store ", "canary --store "} {
			if line, err := argparse.Read(program, strings.Fields(command+typed), nil); err != nil || !line.HasValue("store", want) {
				t.Errorf("%s%s: %q, %v", command, typed, line.Words, err)
			}
		}
		readable(t, program, "cutover --to "+typed)
		readable(t, program, "verify "+typed)
	}
}

func TestAllShowsEachNoteWithDetails(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 2)
	l.Write(0, "soft_claim", "Mix", "Bake")
	e2e.WriteFile(t, l.StateFile(0), bytes.ReplaceAll(e2e.ContentOf(t, l.StateFile(0)), []byte("[ ]"), []byte("[x]")))

	l.RunCLI(e2e.MigrateAll).Want(t, 0, "--details shows each")
	l.RunCLI(e2e.MigrateAll+" --details --yes").Want(t, 0, "2 done").
		WantMatch(t, `Box +todo_0+1 `, `Box +todo_0+2 `).WantAbsent(t, "--details shows each")
	l.RunCLI(e2e.RevertAll+" --details --yes").Want(t, 0, "2 done")
	l.RunCLI("status --all --details").Want(t, 2, "flags_exclude")
}

// unlistedProject creates Goal i as loopx project register does, without an entry in the machine's registry. It
// returns a folder in the project, and the project's registry.
func unlistedProject(l e2e.ManyGoals, i int) (inside, registry string) {
	id := fmt.Sprintf("g%02d", i)
	l.Write(i, "legacy", "Ship it")
	e2e.WriteFile(l.T, filepath.Join(l.Home, ".loopx", "goals", id, "rollout-event-log.jsonl"), nil)
	return l.Subfolder(i, id), filepath.Join(filepath.Dir(l.StateFile(i)), ".loopx", "registry.json")
}

func TestAllMovesTheEnclosingProjectAndNamesTheRest_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	inside, _ := unlistedProject(l, 1)
	unlistedProject(l, 2)
	unlistedProject(l, 0) // it is listed as well
	const other = `Not included\n +g02: the machine's registry does not list it\n\n` +
		`To do the same for g02:\n +loopx-migrate (.*?)(?: --confirm)?\n`
	root := filepath.Join(l.Home, ".loopx")
	combinedIn(l, inside).RunCLI("status --all --runtime-root", root).
		Want(t, 0, "of 3 Goals").WantAbsent(t, "Not included")
	combinedIn(l, inside).RunCLI("status --all --registry", filepath.Join(root, "registry.global.json")).
		Want(t, 0, "of 1 Goal", "g01: the machine's registry does not list it", "g02: the machine's")
	out := combinedIn(l, inside).RunCLI(e2e.MigrateAll+" --yes").OK(t).
		WantMatch(t, "Migrated g00", "Migrated g01", "2 Goals: 2 done", other).Text
	for _, command := range []string{"status --all", "inspect --all", "prune --all", e2e.RevertAll} {
		combinedIn(l, inside).RunCLI(command).OK(t).WantMatch(t, other)
	}
	combinedIn(l, inside).RunCLI("export --all --yes --to backup:"+t.TempDir()).OK(t).WantMatch(t, "Wrote 3 backups")
	combinedIn(l, l.Home).RunCLI(regexp.MustCompile(other).FindStringSubmatch(out)[1]).Want(t, 3).
		WantMatch(t, "Migrate g02", "needs your answer")
}

func TestAllLeavesTheRegistryOfAnotherMachineOrUser(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	_, registry := unlistedProject(l, 1)
	text, err := os.ReadFile(registry)
	if err != nil {
		t.Fatal(err)
	}
	clone := filepath.Join(l.Home, "clone")
	e2e.WriteFile(t, filepath.Join(clone, ".loopx", "registry.json"), text)
	combinedIn(l, clone).RunCLI(e2e.MigrateAll).OK(t).
		WantMatch(t, "1 Goal: 1 ready", "g01: this project's registry has the paths of another machine")

	if os.Geteuid() == 0 { // only root can give a file away
		if err := os.Chown(registry, 4242, 4242); err != nil {
			t.Fatal(err)
		}
		combinedIn(l, filepath.Dir(registry)).RunCLI(e2e.MigrateAll).OK(t).
			WantMatch(t, "1 Goal: 1 ready", "it belongs to another user")
	}
}

func TestADeletedProjectDoesNotHideTheCutover(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := e2e.NewManyGoals(t, 3)
	if err := os.RemoveAll(filepath.Dir(l.StateFile(0))); err != nil {
		t.Fatal(err)
	}
	if screen, exit, _ := withLoopX2(l, ""); exit != 6 || !strings.Contains(screen, "loopx-migrate cutover --all --to sqlite") {
		t.Errorf("want exit 6 and cutover --all, got %d:\n%s", exit, screen)
	}
	l.RunCLI(e2e.MigrateAll+" --yes").Want(t, 3).
		WantMatch(t, "2 done, 1 blocked", `\n +loopx retire-global-goal --goal-id=g00 --execute\n`)
}

func TestAllPrintsTheCommandsThatRehearseAndMigrateEachGoal_Slow(t *testing.T) {
	t.Parallel()
	m := e2e.NewServerUser(t)
	m.Sh("loopx-migrate pg install --yes")
	const move = "cutover --all --to postgres --tenant acme --accept needs_service_runtime --reason test --max-stall 5m --yes"
	held := m.Expect("loopx-migrate "+move, 3, "rehearsal_missing")
	commands := regexp.MustCompile(`loopx-migrate .*rehearsal-harbour-crane.json .*--goal-id harbour-crane.*`).
		FindAllString(held, -1)
	require.Len(t, commands, 2, held)
	m.Sh(commands[0] + " --operations 1")

	refused := m.Ask(move + " --rehearsal rehearsal-harbour-crane.json")
	refused.WantRefusal(t, 2, "flags_exclude")
	assert.Contains(t, refused.Next(t), "--goal-id=harbour-crane")
	m.Expect(strings.Replace(commands[1], "--confirm", "--yes", 1), 0, "Migrated harbour-crane to PostgreSQL")
}
