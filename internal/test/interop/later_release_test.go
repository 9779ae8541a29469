//go:build interop && linux

package interop

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// imitate copies the installation of 2.1.1 as another release, with texts replaced in its sources, and returns its program.
func imitate(t *testing.T, release string, replacements ...string) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(environmentOf(packaged), "lib", "*", "site-packages", "loopx"))
	clitest.Must(t, err)
	prefix := t.TempDir()
	packages := filepath.Join(prefix, "lib", "python3", "site-packages")
	replacements = append(replacements, `__version__ = "`+packaged+`"`, `__version__ = "`+release+`"`)
	used := map[string]bool{}
	clitest.Must(t, filepath.WalkDir(found[0], func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		rel := strings.TrimPrefix(path, filepath.Dir(found[0]))
		if filepath.Ext(path) == ".pyc" {
			return err
		}
		for i := 0; i < len(replacements); i += 2 {
			if from := []byte(replacements[i]); bytes.Contains(text, from) && (!strings.Contains(replacements[i], "material_change") || strings.Contains(path, "coordination_state_contract")) {
				text, used[replacements[i]] = bytes.ReplaceAll(text, from, []byte(replacements[i+1])), true
			}
		}
		layFile(t, packages+rel, text)
		return err
	}))
	if len(used) != len(replacements)/2 {
		t.Fatalf("only %v were found", used)
	}
	clitest.Must(t, os.Mkdir(filepath.Join(packages, "loopx-"+release+".dist-info"), 0o700))
	python, path := filepath.Join(environmentOf(packaged), "bin", "python"), filepath.Join(prefix, "bin", "loopx")
	layFile(t, path, []byte("#!"+python+"\nimport sys\nsys.path.insert(0, '"+packages+"')\nfrom loopx.entrypoint import main\nsys.exit(main())\n"))
	clitest.Must(t, os.Chmod(path, 0o700))
	// Without bytecode each command would compile the package again.
	testHost(t).RunJSON("sh", "-c", `"$0" -m compileall -q "$1" >&2; echo '{}'`, python, packages).OK(t)
	return path
}

// patchWithAField is in no table, and has the commands of 2.1.1.
const patchWithAField = "2.1.9"

// withUnknownField is a LoopX whose Todos have a field that this program does not know.
func withUnknownField(t *testing.T) string {
	return imitate(t, patchWithAField,
		`"material_change_generation",`, `"material_change_generation", "reviewers",`,
		`'material_change_generation',`, `'material_change_generation', 'reviewers',`,
		"  [\"completion_receipt_id\"],\n];", "  [\"completion_receipt_id\"],\n  [\"reviewers\"],\n];")
}

func TestLaterRelease_Slow(t *testing.T) {
	t.Parallel()
	later := withUnknownField(t)
	upgrade := func(d *installedGoal) { d.release, d.path = patchWithAField, later }

	t.Run("Markdown", func(t *testing.T) {
		d := installedMarkdownGoal(t, packaged)
		upgrade(d)
		d.move(cutoverTo("sqlite:", "--writers-stopped")...)
		d.works("sqlite_v0")
	})

	t.Run("Markdown without a handoff mode", func(t *testing.T) {
		d := newInstalledGoal(t, "1.2.0")
		d.ask("handoff-mode", "set", "--mode", "legacy").OK(t)
		upgrade(d)
		a := d.migrate(cutoverTo("sqlite:", "--writers-stopped")...)
		if a.Reason() != "handoff_mode_unsaid" || strings.Contains(a.Text, "loopx_trial_failed") {
			t.Errorf("want only the question of the mode\n%s", a)
		}
	})

	journal := func(t *testing.T) *installedGoal {
		d := installedMarkdownGoal(t, packaged)
		d.ownImport()
		upgrade(d)
		d.works("file_v0")
		if text, err := os.ReadFile(d.journal()); err != nil || !bytes.Contains(text, []byte("reviewers")) {
			t.Fatalf("the head does not declare the new field: %v", err)
		}
		return d
	}
	t.Run("journal", func(t *testing.T) {
		d := journal(t)
		d.migrate("inspect").OK(t)
		preview := d.migrate(cutoverTo("sqlite:")...).OK(t)
		wantLoopXReport(t, preview, "compatible", "worked on a disposable copy")
		d.migrate(cutoverTo("sqlite:", "--no-loopx-check")...).OK(t)
		d.run(program(t, built), "--registry", d.registry(), "--output=json", "cutover", "--all", "--to=sqlite", "--max-stall=2m", "--yes").OK(t)
		d.works("sqlite_v0")
		d.move("rollback")
		d.works("file_v0")
		for _, step := range [][]string{{"import", "--to=sqlite:"}, {"freeze"}, {"import"}, {"compare"}, {"promote"}} {
			d.execute(step...).OK(t)
		}
		d.works("sqlite_v0")

		d.wrap(`case "$*" in */file/*" todo add "*) echo '{"ok":false,"error":"disk on fire"}'; exit 1; esac; exec "$real" "$@"`)
		if a := d.migrate("rollback"); a.Exit != 3 || !strings.Contains(a.Text, "disk on fire") ||
			strings.Contains(a.Text, packaged) {
			t.Errorf("want LoopX's message, and no advice to use a release that cannot read the head\n%s", a)
		}
		d.install(packaged)
		if a := d.migrate("status", "--check-loopx"); !strings.Contains(a.Text, "upgrade to the LoopX that wrote it") {
			t.Errorf("want the advice to upgrade LoopX\n%s", a)
		}
	})

	t.Run("PostgreSQL", func(t *testing.T) {
		h := newHost(journal(t).goal, newSharedServer(t, "v0"))
		h.release = later
		h.followsThePage()
	})
}

func TestReleaseThatExecRefuses_Slow(t *testing.T) {
	t.Parallel()
	h := newHost(bootstrapped(t, installed.loopx), newSharedServer(t, "v0"))
	h.release = imitate(t, "2.4.1", "openLocalAuthorityStoreHandle", "openAuthorityHandle")
	h.plainLoopX("todo", "list").OK(t)
	if a := h.migrateAsOperator("rehearse", "--arms=postgresql", "--operations=1"); a.Exit != 4 || !strings.Contains(a.Text, "loopx_hook_mismatch") {
		t.Errorf("the rehearsal\n%s", a)
	}
	before := fixture.TreeHash(t, h.root)
	if a := h.migrateAsOperator("cutover", "--to", h.server.operator); a.Exit != 3 || !strings.Contains(a.Text, `"code": "loopx_hook_mismatch"`) {
		t.Errorf("the preview\n%s", a)
	}
	fixture.Unchanged(t, h.root, before)
	h.moveToServer()
	if a := testHost(t).RunJSON(program(t, built), "--output=json", "exec", "--", h.release); a.Reason() != "loopx_hook_mismatch" {
		t.Errorf("exec\n%s", a)
	}
	if a := h.migrateAsOperator("status"); a.Str("facts", "loopx", "reason_code") != "loopx_hook_mismatch" || a.Str("facts", "agents_can") == "read and write" {
		t.Errorf("status\n%s", a)
	}
}
