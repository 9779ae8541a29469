package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

var giveUp = []string{"rollback", "--accept", "server_lost:t1", "--owner", "ana", "--reason", "the provider deleted it"}

func (c *serverCase) wholeMove() []string {
	return append(c.moveArgs("cutover", "t1"), "--max-stall", "1m", "--accept", "rehearsal_missing")
}

// movedBehindProxy is a Goal of two commits that moved to a server and took two more, which this host has seen.
// lose makes the server unreachable.
func movedBehindProxy(t *testing.T) (c *serverCase, dir string, g []string, lose func()) {
	t.Helper()
	c, dir = newServerCase(t, "62-restored-database-incarnation", "pg-res")
	proxy := pgtest.NewProxy(t, c.Cluster, nil)
	c.port = proxy.Port()
	g = c.flags(dir, "t1")
	previewAndExecute(t, 0, withArgs(g, c.wholeMove()...)...)
	c.commitTo(t, "op-3")
	c.commitTo(t, "op-4")
	runJSON(t, 0, withArgs(g, "status")...)
	return c, dir, g, func() { proxy.Close(); proxy.CutAll() }
}

func TestALostServerIsGivenUpAndClosedWhenItReturns(t *testing.T) {
	c, dir, g, lose := movedBehindProxy(t)
	lose()
	held := runJSON(t, 7, withArgs(g, "rollback", "--yes")...)
	if h := held.Facts.Holds; len(h) != 1 || h[0].Code != "server_lost" || !strings.Contains(h[0].Detail, "at least 2 commits lost") || !strings.Contains(h[0].Detail, "Other hosts") {
		t.Fatalf("%s: %+v", held.Sentence, h)
	}
	if !strings.Contains(held.Sentence, "unreachable") || !strings.Contains(held.Next.Need, "reachable") {
		t.Errorf("%q, and first %+v", held.Sentence, held.Next)
	}
	if text := run(t, withArgs(g, "status")...).stdout; strings.Contains(text, "ends frozen") {
		t.Errorf("status: %s", text)
	}
	runJSON(t, 2, withArgs(g, "rollback", "--accept", "server_lost", "--owner", "ana", "--reason", "gone")...)
	runJSON(t, 2, withArgs(g, "rollback", "--accept", "server_lost:t1")...)
	if done := previewAndExecute(t, 0, withArgs(g, giveUp...)...); done.Facts.Result["authority"] != "file" || done.Facts.Result["commits_known_lost"] != "2" {
		t.Errorf("%+v", done.Facts.Result)
	}

	silent, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", c.port))
	must(t, err)
	defer silent.Close()
	var calls atomic.Int64
	go func() {
		for conn, err := silent.Accept(); err == nil; conn, err = silent.Accept() {
			calls.Add(1)
			defer conn.Close()
		}
	}()
	previewAndExecute(t, 0, withArgs(g, "cutover", "--to", "sqlite:", "--max-stall", "1m")...)
	previewAndExecute(t, 0, withArgs(g, "rollback")...)
	if calls.Load() != 0 {
		t.Errorf("moves called the lost server %d times", calls.Load())
	}
	if text := run(t, withArgs(g, "status")...); text.exit != 0 || !strings.Contains(text.stdout, "has not come back") {
		t.Errorf("status: %d %s", text.exit, text.stdout)
	}

	c.port = 0
	g = c.flags(dir, "t1")
	c.commitTo(t, "op-5-of-another-host")
	back := runJSON(t, 6, withArgs(g, "status")...)
	if !strings.Contains(back.Sentence, "a second copy of the Goal is open") || commandIn(back.Next.Argv) != "adopt" {
		t.Fatalf("%s, then %v", back.Sentence, back.Next)
	}
	previewAndExecute(t, 0, back.Next.Argv[2:]...)
	const in = "SELECT count(*)::text FROM loopx_control_plane."
	if live, kept := c.Text(t, in+"authority_commits"), c.Text(t, in+"loopx_migrate_quarantine_commits"); live != "0" || kept != "5" ||
		c.Text(t, in+"loopx_migrate_fences WHERE state = 'fenced'") != "1" {
		t.Errorf("%s commits are in use and %s in quarantine, or the Goal is not fenced", live, kept)
	}
	if text := run(t, withArgs(g, "status")...); text.exit != 0 || strings.Contains(text.stdout, "gave up") {
		t.Errorf("status: %d %s", text.exit, text.stdout)
	}
	previewAndExecute(t, 0, withArgs(g, c.wholeMove()...)...)
}

func TestAServerThatMayHaveTheGoalIsNotGivenUp(t *testing.T) {
	c, dir, g, lose := movedBehindProxy(t)
	refuses := func(what string, exit int, cause string, flags []string) {
		t.Helper()
		for _, command := range [][]string{{"rollback"}, giveUp, append([]string{"adopt"}, giveUp[1:]...)} {
			if got := run(t, withArgs(flags, append(command, "--yes")...)...); got.exit == 0 || command[0] == "rollback" && (got.exit != exit || !strings.Contains(got.stderr, cause)) {
				t.Fatalf("%s, %v: %d %s", what, command, got.exit, got.stderr)
			}
		}
	}
	runJSON(t, 2, withArgs(g, giveUp...)...)

	mistyped := *c
	mistyped.Database = &pgtest.Database{Cluster: c.Cluster, Name: "mistyped"}
	refuses("a mistyped URL", 7, "correct --postgres", mistyped.flags(dir, "t1"))

	t.Setenv("PGPASSWORD", "wrong")
	refuses("a wrong password", 7, "password", g)
	t.Setenv("PGPASSWORD", c.Password())

	c.Exec(t, "ALTER ROLE "+c.operator+" CONNECTION LIMIT 0")
	refuses("no free connection", 7, "too many connections", g)
	c.Exec(t, "ALTER ROLE "+c.operator+" CONNECTION LIMIT -1")

	lose()
	copied := filepath.Join(t.TempDir(), "copy")
	must(t, os.CopyFS(copied, os.DirFS(dir)))
	refuses("a copy of the runtime root", 3, "led_elsewhere", append(c.flags(copied, "t1")[1:], "--runtime-root="+filepath.Join(copied, "runtime")))
}

func TestAStandbyWithoutTheGoalIsNotGivenUp_Slow(t *testing.T) {
	c, dir, _, lose := movedBehindProxy(t)
	lose()
	other := pgtest.Own(t)
	empty := other.Database(t)
	_, err := pgstore.Install(t.Context(), pgstore.Server{DSN: empty.DSN(pgtest.Admin)}, pgstore.InstallOptions{Identity: pgstore.NewIdentity()})
	must(t, err)
	standby := other.Standby(t)
	defer other.WaitForNobody(t)
	giveUpAt := func(d *pgtest.Database) []string {
		return withArgs(append(goalFlags(dir, c.goal), "--tenant=t1", "--postgres="+serverURL(d)), giveUp...)
	}
	if got := run(t, append(giveUpAt(empty.On(standby)), "--yes")...); got.exit != 7 || !strings.Contains(got.stderr, "standby") {
		t.Errorf("with a standby: %d %s%s", got.exit, got.stdout, got.stderr)
	}
	previewAndExecute(t, 0, giveUpAt(empty)...)
}
