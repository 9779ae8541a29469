package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// changingCommands returns the commands that take --execute, by their full names.
func changingCommands(commands []argparse.Command, parent string) map[string]argparse.Command {
	all := map[string]argparse.Command{}
	for _, c := range commands {
		if slices.ContainsFunc(c.Flags, func(f argparse.Flag) bool { return f.Name == "execute" }) {
			all[parent+c.Name] = c
		}
		maps.Copy(all, changingCommands(c.Commands, c.Name+" "))
	}
	return all
}

// newShell is a user who has no variable but HOME and PATH, and so only the settings that the program has remembered.
type newShell struct {
	clitest.Host
	executed *sync.Map // the names of the commands
}

// preview accepts the holds of a command, and returns the command that its preview then prints.
func (s newShell) preview(command string) string {
	s.T.Helper()
	r := s.RunCLI("--output json " + command)
	if r.Exit == 3 {
		r = s.Run(r.NextAccepted(s.T)...)
	}
	require.Contains(s.T, r.OK(s.T).Next(s.T), "--execute", r)
	require.True(s.T, strings.HasPrefix(command, r.Str("command")), r)
	return r.Str("next", "shell")
}

func (s newShell) execute(commands ...string) {
	s.T.Helper()
	for _, command := range commands {
		done := s.Run("sh", "-c", s.preview(command)).OK(s.T)
		assert.Equal(s.T, "done", done.Str("status"), command)
		s.executed.Store(done.Str("command"), true)
	}
}

// installServer prepares a database whose password is in ~/.pgpass, and returns its URL.
func (s newShell) installServer(t *testing.T) string {
	db := pgtest.New(t)
	role := db.Role(t, "team")
	db.Exec(t, "ALTER DATABASE "+db.Name+" OWNER TO "+role)
	e2e.WriteFile(t, filepath.Join(s.Home, ".pgpass"), []byte("*:*:*:"+role+":"+db.Password()))
	url := fmt.Sprintf("postgres://%s@127.0.0.1:%d/%s", role, db.Port(), db.Name)
	s.execute("pg install --postgres " + url)
	return url
}

func (s newShell) moveTo(t *testing.T, store string) {
	if store == "postgresql" {
		store = s.installServer(t) + " --tenant acme"
	}
	s.execute("cutover --to " + store)
}

// killUntilUnfinished kills a command at ever later effects, until it has recorded its intent.
func (s newShell) killUntilUnfinished(command string) {
	for effect := 5; s.RunCLI("status --output json").Str("facts", "state") != "unfinished"; effect += 5 {
		killer := s.With(fmt.Sprint("LM_FAULT=kill:", effect))
		killed := e2e.StartWithFaults(killer, strings.Fields(command+" --yes")...).Wait()
		require.True(s.T, killed.Killed(), killed)
		s.Sh("find ~ -name '*.ts-effect.lock' -delete") // or the next command waits until a torn lock is stale
	}
}

func (s newShell) useEachCommandOfAGoal(t *testing.T, store string) {
	elsewhere := " --to sqlite"
	switch store {
	case "markdown":
		elsewhere += " --writers-stopped --handoff-mode soft_claim"
	case "sqlite":
		elsewhere = " --to file"
	}
	if store != "markdown" { // it has no history to copy, and no display
		s.moveTo(t, store)
		s.execute("export --to .", "export --to sqlite:copy.db", "export --to file:copy.json", "import --from sqlite:copy.db --to sqlite:again.db")
		s.Sh("rm g00.md")
		s.execute("project")
	}
	s.execute("grant os:#4242", "revoke os:#4242", "export --to backup:../nightly.tar.gz")
	s.execute("freeze"+elsewhere, "abort", "freeze"+elsewhere, "import", "compare", "promote", "rollback")
	s.killUntilUnfinished("freeze" + elsewhere)
	s.execute("resume", "abort", "cutover"+elsewhere, "rollback")
	if store == "markdown" { // it has nothing to prune or adopt, and cannot be handed over
		s.Sh("rm g00.md")
		s.execute("restore ../nightly.tar.gz --handoff-mode soft_claim")
		return
	}
	s.execute(strings.Join(s.RunCLI("prune --output json").OK(t).Next(t)[2:], " "))
	s.Sh("echo damaged | tee ~/.loopx/authority-transition/loopx-migrate/*/seen.json")
	s.execute("adopt", "export --hand-over --to backup:../goal.tar.gz", "restore ../goal.tar.gz")
}

// upgradeAndRebindHead starts with a journal, since no other store can have a head of the first schema.
func (s newShell) upgradeAndRebindHead(t *testing.T, store string) {
	dir := fixture.ShortCopy(t, "goal-file-v1")
	script, err := txtar.ParseFile("testdata/script/slow/heads.txtar")
	require.NoError(t, err)
	require.NoError(t, replaceJournalWithHead(dir, script.Files[0].Data))
	s.Dir = filepath.Join(dir, "project")
	s.execute("upgrade-head --store-identity " + s.Sh("cat ../runtime/authority/file-v0/store-identity"))
	s.moveTo(t, store)
	s.execute("rebind")
}

func TestEachPreviewedCommandRunsInANewShell_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	var executed sync.Map
	ranAll := true
	run := func(name string, use func(*testing.T, newShell)) {
		finished := false
		t.Run(name, func(t *testing.T) {
			home := e2e.NewManyGoals(t, 1).Home
			user := clitest.Host{T: t, Home: home, Dir: filepath.Join(home, "project0"), Bare: true}
			use(t, newShell{user.With("PATH=" + os.Getenv("PATH")), &executed})
			finished = true
		})
		ranAll = ranAll && finished
	}
	for _, store := range []string{"markdown", "file", "sqlite", "postgresql"} {
		run(store, func(t *testing.T, s newShell) { s.useEachCommandOfAGoal(t, store) })
	}
	for _, store := range []string{"sqlite", "postgresql"} {
		run("head in "+store, func(t *testing.T, s newShell) { s.upgradeAndRebindHead(t, store) })
	}
	run("server", func(t *testing.T, s newShell) {
		server := " --postgres " + s.installServer(t)
		s.execute("pg rotate-identity"+server, "pg uninstall"+server)
	})
	run("joined host", func(t *testing.T, s newShell) {
		s.execute("leave --registry " + joinedBakery(t).Registry)
		e2e.PointHookAt(t, s.Host, "") // make interop installs it, since that needs LoopX
		s.execute("hook --remove")
	})
	for name := range changingCommands(describeProgram(newEnv("loopx-migrate", nil, nil).app()).Commands, "") {
		_, was := executed.Load(name)
		assert.True(t, was || !ranAll, "%s takes --execute, and is not tested here", name)
	}
}
