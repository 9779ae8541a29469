package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// conversation is the program on a pseudo-terminal.
type conversation struct {
	t      testing.TB
	cmd    *exec.Cmd
	tty    *os.File
	read   string
	unread []byte
}

func (l manyGoals) atTerminal(command string) *conversation {
	l.T.Helper()
	return startAtTerminal(l.T, l.With("NO_COLOR=1", "LOOPX_MIGRATE_PROGRESS=none").Command(strings.Fields("loopx-migrate "+command)...))
}

func startAtTerminal(t testing.TB, cmd *exec.Cmd) *conversation {
	t.Helper()
	c := &conversation{t: t, cmd: cmd}
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	c.check(err)
	c.tty = os.NewFile(uintptr(fd), "ptmx")
	t.Cleanup(func() { c.check(c.tty.Close()) })
	n, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	c.check(errors.Join(err, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0), c.tty.SetDeadline(time.Now().Add(3*time.Minute))))
	other, err := os.OpenFile(fmt.Sprint("/dev/pts/", n), os.O_RDWR|unix.O_NOCTTY, 0)
	c.check(err)
	settings, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	c.check(err)
	settings.Lflag |= unix.NOFLSH // or Ctrl-C may discard the answer to it
	c.check(unix.IoctlSetTermios(fd, unix.TCSETS, settings))
	c.cmd.Stdin, c.cmd.Stdout, c.cmd.Stderr = other, other, other
	c.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	c.check(errors.Join(c.cmd.Start(), other.Close()))
	t.Cleanup(func() { _ = c.cmd.Process.Kill() }) // it has ended unless the test failed
	return c
}

func (c *conversation) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("%v\n%s", err, c.unread)
	}
}

// typeAfter waits for a text and then types keys.
func (c *conversation) typeAfter(text, keys string) *conversation {
	c.t.Helper()
	for buffer := make([]byte, 4096); !bytes.Contains(c.unread, []byte(text)); {
		n, err := c.tty.Read(buffer)
		if c.unread = append(c.unread, buffer[:n]...); err != nil {
			c.t.Fatalf("waiting for %q: %v\n%s", text, err, c.unread)
		}
	}
	before, after, _ := bytes.Cut(c.unread, []byte(text))
	c.read, c.unread = c.read+string(before)+text, after
	_, err := c.tty.WriteString(keys)
	c.check(err)
	return c
}

// agreeToEverything answers each question with yes or its default, until the program ends.
func (c *conversation) agreeToEverything() clitest.Result {
	buffer := make([]byte, 4096)
	for {
		n, ended := c.tty.Read(buffer)
		if ended != nil {
			require.NotErrorIs(c.t, ended, os.ErrDeadlineExceeded, c.read)
			_ = c.cmd.Wait() // the result has the exit status
			return clitest.NewResult(c.cmd.Args, c.cmd.ProcessState.ExitCode(), strings.ReplaceAll(c.read, "\r", ""), "")
		}
		c.read += string(buffer[:n])
		if strings.HasSuffix(c.read, "[y/N] ") {
			c.typeAfter("", "y\n")
		} else if strings.HasSuffix(c.read, "] ") {
			c.typeAfter("", "\n")
		}
	}
}

func (c *conversation) expectExit(exit int, text string) {
	c.t.Helper()
	c.typeAfter(text, "")
	if err := c.cmd.Wait(); c.cmd.ProcessState.ExitCode() != exit {
		c.t.Fatalf("%v, want exit %d\n%s", err, exit, c.unread)
	}
}

const (
	confirmOne  = "cutover --to sqlite --confirm"
	noQuestions = " --writers-stopped --handoff-mode soft_claim"
)

func TestConfirmThereAndBack(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	l.write(0, "legacy", "One", "Two", unknownKey)
	l.atTerminal(confirmOne).typeAfter("Migrate g00: Markdown files -> SQLite", "").typeAfter("3 Todos", "").
		typeAfter("Handoff mode?", "7\n").typeAfter("type a number", "2\n").typeAfter("legacy -> hard_lease", "").
		typeAfter("metadata_key_unknown", "y\n").typeAfter("Confirm that they are stopped, and migrate?", "Yes\n").expectExit(0, "Migrated g00 to SQLite.")
	l.RunCLI("manifest export").OK(t).
		WantMatch(t, `"hold": ?"metadata_key_unknown"[^}]*"owner": ?"`+regexp.QuoteMeta(manifest.Principal()))
	l.atTerminal("rollback --confirm").typeAfter("legacy_read_only_in_loopx_2_1", "y\n").
		typeAfter("Roll back now?", "y\n").expectExit(0, "Rolled g00 back")
}

// inProject is a laptop whose one Goal is a fixture.
func inProject(t *testing.T, name string) (l manyGoals, dir, registry string) {
	dir = fixture.Copy(t, name)
	return newEmptyHome(t), dir, " --registry " + filepath.Join(dir, "project", ".loopx", "registry.json")
}

func TestMarkdownGoalMovesWithTwoQuestions(t *testing.T) {
	t.Parallel()
	l, dir, registry := inProject(t, "legacy/small") // an old LoopX wrote it last
	place := filepath.Join(dir, "runtime", "authority", "sqlite-v0")
	l.RunCLI("cutover --to sqlite"+registry).Want(t, 3).
		WantMatch(t, "edits there are erased", "Location +"+regexp.QuoteMeta(place), `cutover --to sqlite --confirm\n$`)

	l = newManyGoals(t, 1)
	lock := `{"schema_version": "file_lock_holder_v0", "pid": 4242, "released_at": "2026-12-01T16:00:00Z"}`
	writeFile(t, l.stateFile(0)+".lock", []byte(lock))
	c := l.atTerminal(confirmOne).typeAfter("edits there are erased", "").typeAfter("Enter: soft_claim", "\n").typeAfter("last wrote to g00", "").typeAfter("migrate? [y/N]", "y\n")
	c.typeAfter("Migrated g00 to SQLite.", "").typeAfter("~/.loopx/authority/sqlite-v0, outside the project", "").expectExit(0, "Agents can write")
	if n := strings.Count(c.read, "? ["); n != 2 {
		t.Errorf("%d questions:\n%s", n, c.read)
	}
	kept := filepath.Join(l.Home, ".loopx", "authority-transition", "loopx-migrate", "*", "frozen")
	if originals, _ := filepath.Glob(filepath.Join(kept, "*", "files.json")); len(originals) != 1 {
		t.Errorf("no original in %s", kept)
	}
	l.RunCLI("manifest export").Want(t, 0, "loopx_0_5_1_seen", "writers_not_stopped")
}

func TestConfirmAsksAndThenWaitsForLeases_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for flags, question := range map[string]string{"": "wait for ", " --wait 10m": "wait up to 10 min", " --all": "wait for "} {
		t.Run(flags, func(t *testing.T) {
			t.Parallel()
			l, dir, registry := inProject(t, "legacy/complex")
			fixture.Leased(t, dir)
			c := l.atTerminal(confirmOne+registry+flags+" --progress plain").typeAfter("runs for another", "").typeAfter(question, "").typeAfter("[y/N]", "y\n")
			c.typeAfter("waiting for leases to end", "")
			released(t, dir)
			c.expectExit(0, "Migrated demo-complex to SQLite")
		})
	}
}

func TestConfirmChangesNothingWithoutAYes(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	before := fixture.TreeHash(t, l.Home)
	for _, keys := range []string{"\n", "n\n", "\x04"} {
		l.atTerminal(confirmOne+noQuestions).typeAfter("Migrate now?", keys).expectExit(3, "not_confirmed")
	}
	l.atTerminal(confirmOne).typeAfter("Handoff mode?", "\n").typeAfter("they are stopped", "\n").expectExit(3, "not_confirmed")
	l.atTerminal(confirmOne).typeAfter("Handoff mode?", "\x04").expectExit(3, "not_confirmed")
	l.atTerminal(confirmOne).typeAfter("Handoff mode?", "\x03").expectExit(130, "Stopped")
	fixture.Unchanged(t, l.Home, before)
}

func TestConfirmRefusesAPlanThatChanged(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	c := l.atTerminal(confirmOne+noQuestions).typeAfter("Migrate now?", "")
	l.write(0, "hard_lease", "Ship it")
	c.typeAfter("", "y\n").expectExit(5, "plan_changed")
	l.RunCLI("status --all").OK(t).WantMatch(t, "Markdown files +yes")
}

func TestConfirmNeverAsksAboutLostCommits(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := newManyGoals(t, 1)
	l.RunCLI(migrateAll + " --yes").OK(t)
	if err := os.RemoveAll(filepath.Join(l.Home, ".loopx", "authority", "sqlite-v0")); err != nil {
		t.Fatal(err)
	}
	l.atTerminal("rollback --confirm").typeAfter("", "y\ny\n").expectExit(3, "--accept target_rewound:0")
}

func TestConfirmAllAsksOncePerKind(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 3)
	l.write(1, "legacy", unknownKey)
	l.atTerminal(confirmOne+" --all").typeAfter("migrate, as soft_claim", "").typeAfter("edits there are erased", "").typeAfter("Handoff mode?", "2\n").
		typeAfter("For g01:", "n\n").typeAfter("migrate, as hard_lease", "").typeAfter("they are stopped, and migrate 2 Goals?", "y\n").expectExit(3, "2 done, 1 unconfirmed")
}

func TestConfirmOffersInstallAndRehearsal_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l, db := newManyGoals(t, 1), pgtest.New(t)
	c := l.atTerminal("cutover --confirm --to " + db.Cluster.Cluster.URL(db.Name, pgtest.Admin) + noQuestions)
	c.typeAfter("Still needed to move g00", "").typeAfter("Tenant?", "shop\n").typeAfter("--details shows them", "").typeAfter("Run pg install now?", "y\n").
		typeAfter("Rehearse the move", "y\n").typeAfter("The rehearsal passed.", "").typeAfter("Accept this hold?", "y\n").typeAfter("Migrate now?", "y\n")
	t.Cleanup(func() {
		c.check(os.Remove(filepath.Join(os.TempDir(), regexp.MustCompile(`loopx-rehearsal-\S+`).FindString(c.read))))
	})
	c.expectExit(0, "Migrated g00 to PostgreSQL.")
	again := "cutover --all --to postgres --postgres " + db.Cluster.Cluster.URL(db.Name, pgtest.Admin)
	l.RunCLI(again+" --tenant shop").OK(t).WantMatch(t, "1 skipped")
	l.RunCLI(again+" --tenant other").Want(t, 3).WantMatch(t, "1 blocked")
}

func TestConfirmAllAsksOnceForTenantAndInstall_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l, db := newManyGoals(t, 2), pgtest.New(t)
	command := "cutover --all --confirm --to " + db.Cluster.Cluster.URL(db.Name, pgtest.Admin) + noQuestions
	l.atTerminal(command).typeAfter("Tenant?", "\n").typeAfter("Run pg install now?", "y\n").typeAfter("Accept this hold?", "n\n").expectExit(3, "2 unconfirmed")
	l.atTerminal(command).typeAfter("Tenant?", "Shop\n").typeAfter("rehearsal_missing", "y\n").typeAfter("needs_service_runtime", "y\n").
		typeAfter("Migrate 2 Goals now?", "y\n").expectExit(0, "2 Goals")
	if got := db.Text(t, "SELECT string_agg(tenant_id, ' ') FROM loopx_control_plane.authority_heads"); got != "Shop Shop" {
		t.Errorf("the Goals' tenants: %s", got)
	}
}

func TestDecliningPromoteSaysThatTheGoalStaysFrozen(t *testing.T) {
	t.Parallel()
	l, _, registry := inProject(t, "promoted-1.2.4")
	for _, stage := range []string{"freeze --to sqlite", "import", "compare"} {
		l.combinedIn(l.Home).RunCLI(stage + " --yes" + registry).OK(t)
	}

	l.atTerminal("promote --confirm"+registry).typeAfter("[y/N]", "n\n").
		typeAfter("not_confirmed", "").typeAfter("nor write", "").expectExit(3, "abort --confirm")
}
