package main

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestStatusLeadsOnFromARetiredStoreThatWasDeleted(t *testing.T) {
	t.Parallel()
	for _, stores := range [][2]string{{"sqlite", "file"}, {"file", "sqlite"}} {
		user := e2e.NewManyGoals(t, 1)
		user.RunCLI("cutover --yes --to " + stores[0] + noQuestions).OK(t)
		user.RunCLI("cutover --yes --to " + stores[1]).OK(t)
		const retired = "find ~/.loopx -path '*/retired/*' -type f -name 'authority-*' "

		user.Sh(retired + "-exec truncate -s 100 {} +")
		assert.NotContains(t, user.Expect("loopx-migrate status", 3), "prune", "a damaged store is still there")

		user.Sh(retired + "-delete")
		status := user.Expect("loopx-migrate status", 3, "The original store is gone")
		assert.NotContains(t, status, "was written to")
		prune := regexp.MustCompile(`(?s)prune\s.*?--confirm`).FindString(status)
		require.NotEmpty(t, prune, status)
		user.AtTerminal(prune).AgreeToEverything().OK(t)
		user.RunCLI("status").Want(t, 0, "LIVE on "+authority.Kind(stores[1]).Called())
	}
}

func TestRetiredJournalCanBeReadWhereItLies(t *testing.T) {
	t.Parallel()
	dir := fixture.ShortCopy(t, "goal-file-v1")
	user := e2e.NewEmptyHome(t).In(filepath.Join(dir, "project"))
	user.RunCLI("cutover --to sqlite --yes").OK(t)
	verified := user.Sh("loopx-migrate manifest verify --output json")
	journal := "../runtime/" + regexp.MustCompile(`[^"]*/retired/[^"]*`).FindString(verified)

	user.Sh("loopx-migrate verify file:" + journal)
	user.Expect("loopx-migrate compare --left file:"+journal+" --right sqlite:", 0, "The stores of", " match.")

	user.Sh("cp " + journal + " ../runtime/copy.json")
	user.Expect("loopx-migrate verify file:../runtime/copy.json", 3, "store-identity is missing")
}
