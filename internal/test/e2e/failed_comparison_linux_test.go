package e2e

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

const (
	failureOnPage = "Both stores were compared and differ"
	editTodo      = `sed -i 's/\] Fix the oven timer/] Fix the clock/' ` + bakeryStateFile
	undoEdit      = `sed -i 's/\] Fix the clock/] Fix the oven timer/' ` + bakeryStateFile
)

func newFrozenBakery(t *testing.T) clitest.Host {
	user := openProjectOfCase(t, laterWorkCase)
	user.RunCLI("freeze --to sqlite --writers-stopped --handoff-mode auto --yes").OK(t)
	return user
}

// finishAndReadPage passes the comparison, promotes the copy, and returns the evidence page.
func finishAndReadPage(user clitest.Host, promoteFlags string) string {
	user.Sh("loopx-migrate compare --yes && loopx-migrate promote --yes" + promoteFlags)
	return user.Sh("loopx-migrate report --to ~/evidence >/dev/null; cat ~/evidence/report.html")
}

func TestFailedComparisonStaysOnTheEvidencePage(t *testing.T) {
	t.Parallel()
	user := newFrozenBakery(t)
	user.Sh(editTodo)
	user.RunCLI("import --yes").Want(t, 0, "retired_store_written", "todo_oven")

	user.RunCLI("compare --yes").Want(t, 4, "parity_differs", "The failure was recorded")

	user.Sh(undoEdit)
	assert.Contains(t, finishAndReadPage(user, ""), failureOnPage)
}

func TestFailedComparisonIsRecordedOnlyWithConsent(t *testing.T) {
	t.Parallel()
	for reply, isRecorded := range map[string]bool{"y\n": true, "n\n": false} {
		user := newFrozenBakery(t)
		user.Sh("loopx-migrate import --yes && " + editTodo)
		user.RunCLI("compare").Want(t, 4).WantAbsent(t, "was recorded")

		ManyGoals{user}.AtTerminal("compare --confirm").TypeAfter("Record that?", reply).ExpectExit(4, "parity_differs")

		user.Sh(undoEdit)
		if page := finishAndReadPage(user, ""); isRecorded {
			assert.Contains(t, page, failureOnPage)
		} else {
			assert.NotContains(t, page, failureOnPage)
		}
	}
}

func TestComparisonWithADamagedCopyIsRecorded(t *testing.T) {
	t.Parallel()
	user := openProjectOfCase(t, laterWorkCase)
	user.Sh(migrateBakery + " && loopx-migrate freeze --to journal --yes && loopx-migrate import --yes")
	const copied = `"$(find ../runtime -name 'authority-store-*.json')"`
	user.Sh("sed -i 's/oven timer/oven tamer/' " + copied)

	user.RunCLI("compare --yes").Want(t, 5, "candidate_diverged", "The failure was recorded")

	user.Sh("sed -i 's/oven tamer/oven timer/' " + copied)
	assert.Contains(t, finishAndReadPage(user, ""), failureOnPage)
}

func TestRefusedLoginLeavesNoProblemInTheEvidence(t *testing.T) {
	t.Parallel()
	user := NewServerUser(t)
	user.Sh("loopx-migrate pg install --yes")
	const freeze = "freeze --to postgres --tenant acme --accept needs_service_runtime --reason test --yes"
	user.RunCLI(freeze).Want(t, 0, "Limits")
	withoutPassword := user.With("LOOPX_MIGRATE_POSTGRES=")

	withoutPassword.RunCLI("import --yes").Want(t, 7, "refuses the role", "Nothing was changed")
	user.RunCLI("import --yes").OK(t)
	withoutPassword.RunCLI("compare --yes").Want(t, 7).WantAbsent(t, "was recorded")

	const waive = " --accept rehearsal_missing --reason test"
	user.RunCLI("compare --yes").OK(t)
	user.RunCLI("promote"+waive).OK(t).WantAbsent(t, "Listings", "Hosts", "Limits", "stores all Todo text")
	page := finishAndReadPage(user.Host, waive)
	assert.NotContains(t, page, failureOnPage)
	assert.NotContains(t, page, "was resumed")
}
