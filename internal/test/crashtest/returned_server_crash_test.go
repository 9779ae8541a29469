//go:build faultinject

package crashtest

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/goal/testwriter"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Both copies have work of their own. The switch to either is killed before each effect, and printed commands finish it.
func TestSwitchAfterAServerReturnsBroken(t *testing.T) {
	cases := 0
	for _, choice := range []string{"this host", "the server", "the server from SQLite", "the closed server from SQLite"} {
		_, _, _, line := previewSwitchAfterReturn(t, choice)
		for i, effect := range e2e.EffectLines(t, line...) {
			if !changesStoredState(strings.ReplaceAll(effect, "seen.json", "seen")) {
				continue
			}
			cases++
			if !testing.Short() || cases%7 == 0 {
				t.Run(fmt.Sprint(choice, " ", i+1), func(t *testing.T) { killSwitchAfterReturn(t, choice, i+1) })
			}
		}
	}
}

// previewSwitchAfterReturn gives a server up, commits on this host, and returns the command that executes a choice.
func previewSwitchAfterReturn(t *testing.T, choice string) (c *e2e.ServerCase, agent testwriter.Writer, g, line []string) {
	t.Helper()
	c, dir, g, lose := e2e.MovedBehindProxy(t)
	lose()
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, e2e.GiveUp...)...)
	if strings.HasSuffix(choice, "SQLite") {
		e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, "cutover", "--to", "sqlite:", "--max-stall", "1m")...)
	}
	place, err := authority.NewPlace(filepath.Join(dir, "runtime"), c.Goal)
	clitest.Must(t, err)
	agent = testwriter.Writer{Place: place, Stores: stores.Opener{}}
	_, err = agent.Write(t.Context(), "only-on-this-host")
	clitest.Must(t, err)
	c.ProxyPort = 0
	g = c.Flags(dir, "t1")
	line = e2e.WithArgs(g, "adopt")
	if strings.Contains(choice, "closed") {
		e2e.PreviewAndExecute(t, 0, line...)
	}
	if choice != "this host" {
		line = e2e.RunJSON(t, 3, e2e.WithArgs(line, "--to", c.URLForRole(c.Operator))...).Next.Argv[2:]
	}
	return c, agent, g, e2e.RunJSON(t, 0, line...).Next.Argv[2:]
}

func killSwitchAfterReturn(t *testing.T, choice string, effect int) {
	t.Helper()
	c, agent, g, line := previewSwitchAfterReturn(t, choice)
	toServer := choice != "this host"
	writesLocally := func(operation string) bool {
		if selected := fence.ReadSelector(agent.Place).Selection; selected != nil && selected.TenantID != "" {
			return false
		}
		_, err := agent.Write(t.Context(), operation)
		return err == nil
	}
	if got := e2e.StartWithFaults(clitest.Local(t).With(fmt.Sprint("LM_FAULT=kill:", effect)), line...).Wait(); got.Exit == 0 {
		t.Fatal("the command was not killed")
	}
	if strings.Contains(choice, "closed") && c.Offer(t, "probe") == nil && writesLocally("probe") {
		t.Fatal("both stores take writes")
	}
	if known, _ := manifest.Open(agent.Place).Known(); toServer && !known.Adopting { // it had not begun, or has ended
		e2e.Run(t, line...)
	}
	for range 2 {
		next, _ := c.RunAnyExit(t, e2e.WithArgs(g, "status"))
		for i := 0; i < 3 && next.Next != nil && e2e.CommandIn(next.Next.Argv) == "adopt"; i++ {
			next, _ = c.RunAnyExit(t, next.Next.Argv[2:])
		}
	}
	if status := e2e.Run(t, e2e.WithArgs(g, "status")...); status.Exit != 0 || strings.Contains(status.Stdout, "gave up") {
		t.Errorf("status exits with %d: %s", status.Exit, status.Stdout)
	}
	if there, here := c.Offer(t, "after") == nil, writesLocally("after"); there != toServer || here == toServer {
		t.Errorf("the server takes writes: %t; this host's store: %t", there, here)
	}
	table, stores := "loopx_migrate_quarantine_commits", []string{agent.Place.Journal()}
	if toServer {
		table = "authority_commits"
		stores, _ = filepath.Glob(filepath.Join(agent.Place.Migration(), "quarantine", "adopt-*", "authority-*"))
	}
	if n := c.Text(t, "SELECT count(*)::text FROM loopx_control_plane."+table+" WHERE operation_id IN ('op-3', 'op-4')"); n != "2" {
		t.Errorf("%s has %s of the server's 2 commits", table, n)
	}
	if !slices.ContainsFunc(stores, func(path string) bool {
		content, _ := os.ReadFile(path)
		return bytes.Contains(content, []byte("only-on-this-host"))
	}) {
		t.Errorf("none of %q has this host's commit", stores)
	}
}

func TestClosingAServerAfterAHandOverBroken(t *testing.T) {
	preview := func(t *testing.T) (c *e2e.ServerCase, agent testwriter.Writer, g, line []string) {
		t.Helper()
		c, agent, g, _ = previewSwitchAfterReturn(t, "this host")
		e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, "export", "--to", "backup:"+t.TempDir(), "--hand-over")...)
		printed := e2e.RunJSON(t, 6, e2e.WithArgs(g, "status")...).Next.Argv[2:]
		return c, agent, g, e2e.RunJSON(t, 0, printed...).Next.Argv[2:]
	}
	_, _, _, line := preview(t)
	for i, effect := range e2e.EffectLines(t, line...) {
		if !changesStoredState(effect) {
			continue
		}
		t.Run(fmt.Sprint(i+1), func(t *testing.T) {
			c, agent, g, line := preview(t)
			if got := e2e.StartWithFaults(clitest.Local(t).With(fmt.Sprint("LM_FAULT=kill:", i+1)), line...).Wait(); got.Exit == 0 {
				t.Fatal("the command was not killed")
			}
			e2e.PreviewAndExecute(t, 0, e2e.RunJSON(t, 6, e2e.WithArgs(g, "status")...).Next.Argv[2:]...)
			if c.Offer(t, "after") == nil {
				t.Error("the server takes writes")
			}
			if _, err := agent.Write(t.Context(), "after"); err == nil {
				t.Error("the store that was handed over takes writes")
			}
			if kept := c.Text(t, "SELECT count(*)::text FROM loopx_control_plane.loopx_migrate_quarantine_commits"); kept != "4" {
				t.Errorf("the quarantine has %s of the server's 4 commits", kept)
			}
			if status := e2e.Run(t, e2e.WithArgs(g, "status")...); strings.Contains(status.Stdout, "gave up") {
				t.Errorf("status still reports the server: %s", status.Stdout)
			}
		})
	}
}
