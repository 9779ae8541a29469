//go:build interop && linux

package interop

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// checkout is a private copy of LoopX whose sources a test may change.
type checkout struct{ program, coordination string }

func newCheckout(t testing.TB) checkout {
	t.Helper()
	return newCheckoutOf(t, packaged)
}

func newCheckoutOf(t testing.TB, release string) checkout {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(environmentOf(release), "lib", "*", "site-packages", "loopx"))
	clitest.Must(t, err)
	dir := t.TempDir()
	copyTree(t, found[0], dir) // with their times, so that the bytecode stays valid
	c := checkout{filepath.Join(dir, "bin", "loopx"), filepath.Join(dir, "loopx", "control_plane", "coordination")}
	python := filepath.Join(environmentOf(release), "bin", "python")
	layFile(t, c.program, []byte("#!"+python+"\nimport sys\nsys.path.insert(0, '"+dir+"')\nfrom loopx.entrypoint import main\nsys.exit(main())\n"))
	clitest.Must(t, os.Chmod(c.program, 0o700))
	return c
}

// plant changes a store's source until the test ends.
func (c checkout) plant(t *testing.T, f storeFault) {
	t.Helper()
	path := filepath.Join(c.coordination, f.module)
	sound, err := os.ReadFile(path)
	clitest.Must(t, err)
	text := string(sound)
	for edit := range slices.Chunk(f.edits, 2) {
		if n := strings.Count(text, edit[0]); n != 1 {
			t.Fatalf("%q occurs %d times", edit[0], n)
		}
		text = strings.Replace(text, edit[0], edit[1], 1)
	}
	clitest.Must(t, os.WriteFile(path, []byte(text), 0o600))
	t.Cleanup(func() { clitest.Must(t, os.WriteFile(path, sound, 0o600)) })
}

// rehearsesWith rehearses with the shortest workload, and returns the result as it is in the file.
func (d *installedGoal) rehearsesWith(t *testing.T, loopx, arms string, flags ...string) (clitest.Result, *evidence.Rehearsal) {
	t.Helper()
	out := filepath.Join(t.TempDir(), "rehearsal.json")
	argv := []string{program(t, built), "--registry", d.registry(), "--goal-id", goalID, "--output", "json", "--loopx", loopx, "rehearse", "--operations", "1", "--out", out}
	if arms != "" {
		argv = append(argv, "--arms", arms)
	}
	a := testHost(t).RunJSON(append(argv, flags...)...)
	text, err := os.ReadFile(out)
	if err != nil {
		t.Fatalf("no result: %d %s", a.Exit, a.Text)
	}
	if bytes.Contains(text, []byte("[P")) {
		t.Errorf("the result holds the text of a Todo: %s", text)
	}
	clitest.Must(t, evidence.Private{}.Scan("rehearsal.json", text))
	report, err := evidence.DecodeRehearsal(text)
	clitest.Must(t, err)
	return a, report
}

func findsFaults(t *testing.T, faults []storeFault) {
	d, c := newInstalledGoal(t, packaged), newCheckout(t)
	for _, f := range faults {
		t.Run(f.name, func(t *testing.T) {
			c.plant(t, f)
			a, report := d.rehearsesWith(t, c.program, strings.Replace(f.arm, "sqlite", "file", 1)) // the source is in SQLite
			first, err := json.Marshal(report.First)
			clitest.Must(t, err)
			t.Logf("%s: %s", f.name, first)
			if report.First != nil {
				delete(report.First.Values, "server")
			}
			if a.Exit != 4 || report.OddArm != f.arm || !bytes.Contains(first, []byte(f.shows)) || len(report.First.Values) != 2 {
				t.Errorf("exit status %d: %s", a.Exit, a.Str("sentence"))
			}
		})
	}
}

func TestRehearsalFindsFaultsInLoopXStores(t *testing.T) {
	t.Parallel()
	findsFaults(t, sampledFaults)
}

func TestRehearsalFindsFaultsInLoopXStores_Slow(t *testing.T) {
	t.Parallel()
	for name, all := range map[string][]storeFault{"own": otherFaults, "blind": blindFaults, "undone": undoneFixes[sampledFixes:], "safeguards": removedSafeguards} {
		for faults := range slices.Chunk(all, 5) { // each group changes a copy of its own
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				findsFaults(t, faults)
			})
		}
	}
}

// storeChecks lists who read and who wrote each arm without a difference.
func storeChecks(report *evidence.Rehearsal) string {
	var passed []string
	for _, v := range report.Verdicts {
		if name, is := strings.CutPrefix(v.Check, "loopx_store_"); is && name != "retries" && v.Outcome == parity.Equal && v.Compared > 0 {
			passed = append(passed, v.By+" "+name+" "+v.Arms[0])
		}
	}
	slices.Sort(passed)
	return strings.Join(passed, ", ")
}

func TestRehearsalPassesWithSoundReleases_Slow(t *testing.T) {
	t.Parallel()
	const local = "loopx reads file, loopx reads sqlite, loopx writes file, loopx writes sqlite"
	for release := range strings.FieldsSeq("1.1.0 1.2.0 1.2.4 1.3.0 1.4.2 2.0.0 2.1.1") {
		for _, source := range []string{"markdown", "store"} {
			if !available(release, "") || release == "1.1.0" && source == "store" { // from SQLite it has no store to move to
				continue
			}
			t.Run(release+"/"+source, func(t *testing.T) {
				var d *installedGoal
				arms, want := "", local
				switch {
				case source == "markdown" && release <= "1.2.0": // they cannot open a new journal
					d, want = installedMarkdownGoal(t, release), "loopx reads sqlite, loopx writes sqlite"
				case source == "markdown":
					d = installedMarkdownGoal(t, release)
				case release == "1.2.0":
					d = installedFixture(t, promotedV0, release)
				case release < "1.4":
					d = installedMarkdownGoal(t, release)
					d.move(cutoverTo("file:", "--writers-stopped")...)
					d.addTodo().OK(t)
				default:
					d = newInstalledGoal(t, release)
				}
				if release >= "2" {
					arms, want = "file,sqlite,postgresql", allStoreChecks
				}
				a, report := d.rehearsesWith(t, d.path, arms)
				if strings.Contains(want, "writes file") && !strings.Contains(a.Text, "loopx_store_retries") {
					t.Errorf("want the check loopx_store_retries\n%s", a)
				}
				t.Logf("not checked: %v", report.NotChecked)
				wantEveryCommandChecked(t, report)
				if got := storeChecks(report); a.Exit != 0 || got != want {
					t.Errorf("exit status %d, passed %s; first %+v: %s", a.Exit, got, report.First, a.Str("sentence"))
				}
			})
		}
	}
}

// The journal's module has another name, SQLite's exports another class, and the PostgreSQL adapter is gone.
func TestRehearsalWithMovedStoreModules_Slow(t *testing.T) {
	t.Parallel()
	later := imitate(t, "2.4.1", "file_authority_store.ts", "journal_store.ts", "SqliteAuthorityStore", "SqliteStore", "postgresql_authority_store.ts", "private_store.ts")
	modules := filepath.Join(filepath.Dir(filepath.Dir(later)), "lib", "python3", "site-packages", "loopx", "control_plane", "coordination")
	clitest.Must(t, os.Rename(filepath.Join(modules, "file_authority_store.ts"), filepath.Join(modules, "journal_store.ts")))
	clitest.Must(t, os.Rename(filepath.Join(modules, "postgresql_authority_store.ts"), filepath.Join(modules, "private_store.ts")))
	a, report := newInstalledGoal(t, packaged).rehearsesWith(t, later, "file,postgresql")
	if got := storeChecks(report); a.Exit != 0 || got != "gateway reads postgresql, gateway writes postgresql" {
		t.Errorf("exit status %d, passed %s; first %+v: %s", a.Exit, got, report.First, a.Str("sentence"))
	}
	for arm, why := range map[string]string{"file": "has no control_plane/coordination/file_authority_store.ts", "sqlite": "does not export SqliteAuthorityStore", "postgresql": "the gateway was checked"} {
		if !slices.ContainsFunc(report.NotChecked, func(n evidence.NotChecked) bool {
			return n.What == "LoopX's store code on arm "+arm && strings.Contains(n.Why, why)
		}) {
			t.Errorf("%s is not listed: %v", arm, report.NotChecked)
		}
	}
}
