package e2e

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// It is not parallel, because no other test may take the lost server's port.
func TestALostServerIsGivenUpAndClosedWhenItReturns_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	c, dir, g, lose := MovedBehindProxy(t)
	lose()
	held := RunJSON(t, 7, WithArgs(g, "rollback", "--yes")...)
	if h := held.Facts.Holds; len(h) != 1 || h[0].Code != "server_lost" || !strings.Contains(h[0].Detail, "at least 2 commits lost") || !strings.Contains(h[0].Detail, "Other hosts") {
		t.Fatalf("%s: %+v", held.Sentence, h)
	}
	if !strings.Contains(held.Sentence, "unreachable") || !strings.Contains(held.Next.Need, "reachable") {
		t.Errorf("%q, and first %+v", held.Sentence, held.Next)
	}
	if text := Run(t, WithArgs(g, "status")...).Stdout; strings.Contains(text, "frozen") {
		t.Errorf("status: %s", text)
	}
	RunJSON(t, 2, WithArgs(g, "rollback", "--accept", "server_lost", "--owner", "ana", "--reason", "gone")...)
	RunJSON(t, 2, WithArgs(g, "rollback", "--accept", "server_lost:t1")...)
	if done := PreviewAndExecute(t, 0, WithArgs(g, GiveUp...)...); done.Facts.Result["authority"] != "file" || done.Facts.Result["commits_known_lost"] != "2" {
		t.Errorf("%+v", done.Facts.Result)
	}

	silent, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", c.ProxyPort))
	clitest.Must(t, err)
	defer silent.Close()
	var calls atomic.Int64
	go func() {
		for conn, err := silent.Accept(); err == nil; conn, err = silent.Accept() {
			calls.Add(1)
			defer conn.Close()
		}
	}()
	PreviewAndExecute(t, 0, WithArgs(g, "cutover", "--to", "sqlite:", "--max-stall", "1m")...)
	PreviewAndExecute(t, 0, WithArgs(g, "rollback")...)
	if calls.Load() != 0 {
		t.Errorf("moves called the lost server %d times", calls.Load())
	}
	if text := Run(t, WithArgs(g, "status")...); text.Exit != 0 || !strings.Contains(strings.Join(strings.Fields(text.Stdout), " "), "did not answer in time") {
		t.Errorf("status: %d %s", text.Exit, text.Stdout)
	}

	c.ProxyPort = 0
	g = c.Flags(dir, "t1")
	c.CommitTo(t, "op-5-of-another-host")
	back := RunJSON(t, 6, WithArgs(g, "status")...)
	if !strings.Contains(back.Sentence, "a second copy of the Goal is open") || CommandIn(back.Next.Argv) != "adopt" {
		t.Fatalf("%s, then %v", back.Sentence, back.Next)
	}
	all := Run(t, append(OmitFlags(g, "goal-id"), "adopt", "--all")...)
	if !strings.Contains(all.Stdout, "quarantine") || !strings.Contains(all.Stdout, "3 commits only in the server") {
		t.Errorf("adopt --all does not show its plan: %s%s", all.Stdout, all.Stderr)
	}
	PreviewAndExecute(t, 0, back.Ways[1].Argv[2:]...)
	const in = "SELECT count(*)::text FROM loopx_control_plane."
	if live, kept := c.Text(t, in+"authority_commits"), c.Text(t, in+"loopx_migrate_quarantine_commits"); live != "0" || kept != "5" ||
		c.Text(t, in+"loopx_migrate_fences WHERE state = 'fenced'") != "1" {
		t.Errorf("%s commits are in use and %s in quarantine, or the Goal is not fenced", live, kept)
	}
	if text := Run(t, WithArgs(g, "status")...); text.Exit != 0 || strings.Contains(text.Stdout, "gave up") {
		t.Errorf("status: %d %s", text.Exit, text.Stdout)
	}
	PreviewAndExecute(t, 0, WithArgs(g, c.WholeMove()...)...)
}

func TestAServerThatMayHaveTheGoalIsNotGivenUp(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	c, dir, g, lose := MovedBehindProxy(t)
	refuses := func(what string, exit int, cause string, flags []string) {
		t.Helper()
		for _, command := range [][]string{{"rollback"}, GiveUp, append([]string{"adopt"}, GiveUp[1:]...)} {
			if got := Run(t, WithArgs(flags, append(command, "--yes")...)...); got.Exit == 0 || command[0] == "rollback" && (got.Exit != exit || !strings.Contains(got.Stderr, cause)) {
				t.Fatalf("%s, %v: %d %s", what, command, got.Exit, got.Stderr)
			}
		}
	}
	RunJSON(t, 2, WithArgs(g, GiveUp...)...)

	mistyped := *c
	mistyped.Database = &pgtest.Database{Cluster: c.Cluster, Name: "mistyped"}
	refuses("a mistyped URL", 7, "still answers", mistyped.Flags(dir, "t1"))

	otherRole := append(OmitFlags(g, "postgres"), "--postgres="+c.URLForRole("nobody"))
	refuses("a wrong role", 7, "password", otherRole)
	refuses("a wrong TLS mode", 7, "TLS", append(OmitFlags(g, "postgres"), "--postgres="+strings.Replace(c.URLForRole(c.Operator), "disable", "require", 1)))

	c.Exec(t, "ALTER ROLE "+c.Operator+" CONNECTION LIMIT 0")
	refuses("no free connection", 7, "too many connections", g)
	refuses("no free connection, and a wrong role", 7, "password", otherRole)
	c.Exec(t, "ALTER ROLE "+c.Operator+" CONNECTION LIMIT -1")

	lose()
	copied := filepath.Join(t.TempDir(), "copy")
	clitest.Must(t, os.CopyFS(copied, os.DirFS(dir)))
	refuses("a copy of the runtime root", 3, "led_elsewhere", append(c.Flags(copied, "t1")[1:], "--runtime-root="+filepath.Join(copied, "runtime")))
}

func TestAStandbyWithoutTheGoalIsNotGivenUp_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	c, dir, _, lose := MovedBehindProxy(t)
	lose()
	other := pgtest.Own(t)
	empty := other.Database(t)
	_, err := pgstore.Install(t.Context(), pgstore.Server{DSN: empty.DSN(pgtest.Admin)}, pgstore.InstallOptions{Identity: pgstore.NewIdentity()})
	clitest.Must(t, err)
	standby := other.Standby(t)
	defer other.WaitForNobody(t)
	giveUpAt := func(d *pgtest.Database) []string {
		return WithArgs(append(GoalFlags(dir, c.Goal), "--tenant=t1", "--postgres="+ServerURL(d)), GiveUp...)
	}
	if got := Run(t, append(giveUpAt(empty.On(standby)), "--yes")...); got.Exit != 7 || !strings.Contains(got.Stderr, "standby") {
		t.Errorf("with a standby: %d %s%s", got.Exit, got.Stdout, got.Stderr)
	}
	PreviewAndExecute(t, 0, giveUpAt(empty)...)
}

func TestARefusedLoginIsGivenUpOnlyByTheTypedHold_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, command := range []string{"rollback", "restore", "rollback with another URL"} {
		t.Run(command, func(t *testing.T) {
			c, dir, g, _ := MovedBehindProxy(t)
			typed, exit := []string{"rollback", "--yes"}, 7
			switch command {
			case "restore":
				file := filepath.Join(t.TempDir(), "nightly.tar.gz")
				PreviewAndExecute(t, 0, WithArgs(g, "export", "--to", "backup:"+file)...)
				typed, exit = []string{"restore", file, "--yes"}, 3
			case "rollback with another URL":
				other := pgtest.New(t)
				SavePassword(t, other, c.Operator)
				g = (&ServerCase{Database: other, Goal: c.Goal, Operator: pgtest.Admin}).Flags(dir, "t1")
			}
			c.Exec(t, "ALTER ROLE "+c.Operator+" PASSWORD 'changed'")
			refused := RunJSON(t, exit, WithArgs(g, typed...)...)
			if len(refused.Facts.Holds) > 0 || len(refused.Ways) != 2 || !strings.Contains(refused.Ways[0].Need, "password") {
				t.Fatalf("%s, with the holds %v and the advice %+v", refused.Sentence, refused.Facts.Holds, refused.Ways)
			}
			accepted := refused.Ways[1].Argv[2:]
			if CommandIn(refused.Ways[1].Argv) == "status" { // only status says how to give up such a server
				choices := RunJSON(t, 7, accepted...).Ways
				accepted = choices[len(choices)-1].Argv[2:]
			}
			if preview := Run(t, accepted...); !strings.Contains(strings.Join(strings.Fields(preview.Stdout), " "), "may be live") {
				t.Errorf("the preview does not warn: %s%s", preview.Stdout, preview.Stderr)
			}
			if done := Run(t, append(accepted, "--yes")...); done.Exit != 0 || strings.Contains(done.Stdout, "cutover") {
				t.Errorf("it failed, or urges a migration: %s%s", done.Stdout, done.Stderr)
			}
			RunJSON(t, 0, WithArgs(g, "status")...)
		})
	}
}

func TestCase139DatabaseOverItsQuota_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	c, dir, g, _ := MovedBehindProxy(t)
	RunJSON(t, 0, WithArgs(GoalFlags(dir, c.Goal), "pg", "doctor")...) // it finds the server that the Goal records
	c.Exec(t, "ALTER DATABASE "+c.Name+" SET default_transaction_read_only = on")
	refused := Run(t, WithArgs(g, "rollback", "--yes")...)
	override := regexp.MustCompile(`options=\S+`).FindString(refused.Stderr)
	if refused.Exit == 0 || override == "" {
		t.Fatalf("no override is printed: %s%s", refused.Stdout, refused.Stderr)
	}
	g = append(OmitFlags(g, "postgres"), "--postgres="+c.URLForRole(c.Operator)+"&"+override)
	if done := PreviewAndExecute(t, 0, WithArgs(g, "rollback")...); done.Facts.Result["cursor"] != "4" {
		t.Errorf("the rollback ended with %v", done.Facts.Result)
	}
}
