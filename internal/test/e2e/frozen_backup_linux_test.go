package e2e

import (
	"testing"
)

func TestBackupOfFrozenMarkdownSaysWhenToMakeIt(t *testing.T) {
	t.Parallel()
	user := NewManyGoals(t, 1)
	const backUp = "export --to backup:last.tar.gz --yes"
	user.RunCLI("freeze --to sqlite --writers-stopped --handoff-mode auto --yes").OK(t)

	user.RunCLI(backUp).Want(t, 3, "before the freeze, or after `abort` or `promote`")

	user.Sh("loopx-migrate abort --yes && loopx-migrate " + backUp)
}
