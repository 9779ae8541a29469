//go:build interop && linux

package interop

import (
	"cmp"
	"strings"
	"testing"
)

// TestReleaseMatrix moves each kind of Goal that each release makes, and moves
// it back. The release has to work on it both times, unless the preview refused;
// then the hold is accepted to see that its reason was true. "A>B" replaces
// release A by B before the rollback.
func TestReleaseMatrix(t *testing.T) { testReleaseMatrix(t, false) }

func TestReleaseMatrix_Slow(t *testing.T) { testReleaseMatrix(t, true) }

func testReleaseMatrix(t *testing.T, slow bool) {
	t.Parallel()
	for kind, c := range map[string]struct {
		releases string
		run      func(t *testing.T, release, later string)
	}{
		"markdown": {"0.5.4 1.0.5 1.1.0 1.2.0 1.2.4 1.3.0 1.4.2 2.0.0 2.1.1 1.1.0>1.4.2 1.3.0>2.1.1", markdownCell},
		"promoted": {"1.2.0 1.2.4 1.3.0 1.4.2 1.2.0>2.1.1 1.2.0>1.2.4 1.2.4>1.2.0 1.3.0>2.0.0", promotedCell},
		"imported": {"1.4.2 2.0.0 2.1.1 1.4.2>2.1.1", importedCell},
		"migrated": {"1.2.4 1.3.0 1.4.2 1.2.4>2.1.1", migratedCell},
		"born":     {"1.4.2 2.0.0 2.1.1 1.4.2>2.1.1", bornCell},
	} {
		for cell := range strings.FieldsSeq(c.releases) {
			release, later, _ := strings.Cut(cell, ">")
			isSlow := release != newest || kind == "imported"
			if isSlow == slow && available(release, later) {
				t.Run(kind+"/"+strings.Replace(cell, ">", "-to-", 1), func(t *testing.T) {
					t.Parallel()
					c.run(t, release, cmp.Or(later, release))
				})
			}
		}
	}
}

// installedMarkdownGoal has a Goal in the Markdown files. From 1.4 on only an earlier release makes one.
func installedMarkdownGoal(t *testing.T, release string) *installedGoal {
	if release < "1.4" {
		return newInstalledGoal(t, release)
	}
	d := newInstalledGoal(t, "1.2.0")
	d.install(release)
	return d
}

func markdownCell(t *testing.T, release, later string) {
	d := installedMarkdownGoal(t, release)
	if release < "2" {
		d.works("") // 1.3.0 writes a field at a completion that the oldest list lacks
	}
	cutover := cutoverTo("sqlite:", "--writers-stopped")
	if release < "1.2" {
		d.refuses(cutover, "loopx_0_5_1_seen", "LoopX 1.1.0 or earlier")
		cutover = withAccepted(cutover, "loopx_0_5_1_seen")
	}
	if release < "1.1" {
		d.tooOld(cutover)
		return
	}
	d.move(cutover...)
	d.works("sqlite_v0")
	d.upgradeTo(later, "sqlite_v0")

	rollback := withAccepted([]string{"rollback"}, "receipts_not_replayable")
	if strings.Contains(d.migrate(rollback...).Text, "field_not_in_markdown") {
		rollback = withAccepted(rollback, "field_not_in_markdown")
	}
	if later < "2" {
		d.move(rollback...)
		d.works("")
		return
	}
	const readOnly = "legacy_read_only_in_loopx_2_1"
	d.refuses(rollback, readOnly, "LoopX "+later+" only reads a Goal in the Markdown files; LoopX 1.4.2 or earlier")
	wantLoopXReport(t, d.execute(withAccepted(rollback, readOnly)...).OK(t), "not_checked", readOnly)
	d.ask("todo", "list").OK(t)
	d.addTodo().WantRefusal(t, 1, "canonical_authority_required")
}

func (d *installedGoal) tooOld(cutover []string) {
	reason := map[string]string{"0.5.4": "has no stores and keeps writing to the Markdown files", "1.0.5": "cannot take leases in a store"}[d.release]
	d.refuses(cutover, "loopx_too_old", "LoopX "+d.release+" "+reason+"; upgrade LoopX to 1.1.0 or later")
	wantLoopXReport(d.t, d.execute(withAccepted(cutover, "loopx_too_old")...).OK(d.t), "not_checked", "was accepted")
	wantLoopXReport(d.t, d.migrate("status").OK(d.t), "incompatible", reason)
	todo := d.addTodo().OK(d.t).Str("todo_id")
	if d.release == "1.0.5" {
		d.takeLease(todo).WantRefusal(d.t, 1, "legacy_coordination_writer_fenced")
	} else if delete(d.todos, todo); todosOf(d.t, d.list())[todo] != nil {
		d.t.Errorf("LoopX %s wrote to the store", d.release)
	}
	d.upgradeTo("1.1.0", "sqlite_v0") // the remedy
}

func (d *installedGoal) upgradeTo(release, store string) {
	if release != d.release {
		d.install(release)
		d.works(store)
	}
}

func promotedCell(t *testing.T, release, later string) {
	d := installedMarkdownGoal(t, release)
	d.startShadow()
	d.refuses(cutoverTo("sqlite:", "--writers-stopped"), "shadow_capture_active", "is active")
	d.promoteShadow()
	d.addTodo().OK(t)
	d.fromJournal(later)
}

func importedCell(t *testing.T, release, later string) {
	d := installedMarkdownGoal(t, release)
	d.ownImport()
	d.fromJournal(later)
}

// fromJournal goes to SQLite and back without an accepted hold, and keeps every receipt.
func (d *installedGoal) fromJournal(later string) {
	before := d.journalRows()
	d.move(cutoverTo("sqlite:")...)
	d.works("sqlite_v0")
	if d.release == "1.2.0" {
		d.refuses(cutoverTo("file:"), "loopx_too_old", "upgrade LoopX to 1.2.2 or later")
	}
	d.upgradeTo(later, "sqlite_v0")
	inSQLite := d.export()
	d.move("rollback")
	d.works("file_v0")
	after := d.journalRows()
	before.begins(d.t, after)
	for i := range inSQLite.transactions {
		inSQLite.transactions[i].Kind, inSQLite.transactions[i].Delta = "", nil
	}
	inSQLite.begins(d.t, after)
	d.migrate("manifest", "verify").OK(d.t)
	wantLoopXReport(d.t, d.migrate("status").OK(d.t), "compatible", later)
}

func migratedCell(t *testing.T, release, later string) {
	d := installedMarkdownGoal(t, release)
	if release < "1.4" {
		d.startShadow()
		d.promoteShadow()
	} else { // its own migration refuses a Goal that it promoted
		d.ownImport()
	}
	d.ownMigration()
	d.fromSQLite(later)
}

func bornCell(t *testing.T, release, later string) { newInstalledGoal(t, release).fromSQLite(later) }

func (d *installedGoal) fromSQLite(later string) {
	d.move(cutoverTo("file:")...)
	d.works("file_v0")
	d.upgradeTo(later, "file_v0")
	d.move("rollback")
	d.works("sqlite_v0")
}
