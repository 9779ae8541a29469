//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func (c *customer) folderOfCopies() string { return filepath.Join(c.Home, "loopx") }

func (c *customer) localCopy() string {
	return filepath.Join(c.folderOfCopies(), sqlitestore.DatabaseName("shop"))
}

// readRecipe returns a block of lost-server.md with this customer's paths.
func (c *customer) readRecipe(language, containing string) string {
	paths := strings.NewReplacer("/mnt/drive", c.Home, "/usr/bin/env ", "")
	return paths.Replace(firstBlock(c.T, "docs/lost-server.md", language, containing))
}

// startLocalCopy runs the command of the manual's systemd unit.
func (c *customer) startLocalCopy() *clitest.Process {
	require.NoError(c.T, os.Mkdir(c.folderOfCopies(), 0o700))
	command := regexp.MustCompile(`ExecStart=(.*)`).FindStringSubmatch(c.readRecipe("ini", "ExecStart"))[1]
	return c.Start(strings.Fields(command)...)
}

func (c *customer) hasCopied(operation string) bool { return c.hasCopiedTo("shop", operation) }

func (c *customer) hasCopiedTo(goal, operation string) bool {
	path := filepath.Join(c.folderOfCopies(), sqlitestore.DatabaseName(goal))
	file, err := sqlitestore.Open(sqlitestore.Options{Path: path, GoalID: goal})
	require.NoError(c.T, err)
	defer file.Close()
	_, err = file.Receipt(c.T.Context(), operation)
	return err == nil
}

func (c *customer) awaitCopyOf(operation string, running *clitest.Process) {
	clitest.Await(c.T, "the copy has "+operation, func() bool { return running.HasEnded() || c.hasCopied(operation) })
	if running.HasEnded() {
		c.T.Fatal(running.Wait())
	}
}

func (c *customer) askLoopX(args ...string) clitest.Result {
	return c.RunJSON(slices.Concat([]string{"loopx", "--format", "json"}, args, []string{"--goal-id", "shop"})...).OK(c.T)
}

// acceptAndExecute runs a printed command, and accepts its holds. It returns the text of the preview, and the result.
func acceptAndExecute(t *testing.T, operator clitest.Host, argv []string) (string, clitest.Result) {
	t.Helper()
	preview := operator.RunJSON(argv...)
	if preview.Exit != 0 {
		argv = preview.NextAccepted(t)
	}
	return preview.Text, operator.RunJSON(append(argv, "--yes")...).OK(t)
}

// catchUpByPrintedCommands begins with the first step of status.
func (c *customer) catchUpByPrintedCommands(t *testing.T, operator clitest.Host) {
	restore := operator.RunJSON("loopx-migrate", "--output=json", "status").Next(t)
	require.Contains(t, restore, c.localCopy())
	restored := operator.RunJSON(append(restore, "--yes")...).OK(t)
	if strings.Contains(restored.Str("next", "shell"), " adopt") {
		preview, _ := acceptAndExecute(t, operator, restored.Next(t))
		assert.NotContains(t, preview, "commits_missing")
	}
}

// returnToCopyAfterDivergence takes the manual's steps that give up the other host's commit.
func (c *customer) returnToCopyAfterDivergence(t *testing.T, operator clitest.Host) {
	refused := operator.RunJSON("loopx-migrate", "--output=json", "restore", c.localCopy(), "--yes")
	acceptAndExecute(t, operator, refused.Want(t, 3, "cannot be merged").Next(t))
	var setAside []string
	clitest.Await(t, "the copy is set aside", func() bool {
		setAside, _ = filepath.Glob(filepath.Join(c.folderOfCopies(), "set-aside", "*.sqlite"))
		return len(setAside) > 0
	})
	operator.Sh("loopx-migrate rollback --yes")
	acceptAndExecute(t, operator,
		[]string{"loopx-migrate", "--output=json", "restore", setAside[0], "--take", "backup:history"})
}

func checkLossWithCopy(t *testing.T, loss serverLoss, format string, hasSecondHost bool) {
	c := newCustomerInFormat(t, format)
	if hasSecondHost {
		c.connectSecondHost()
	}
	running := c.startLocalCopy()
	c.awaitCopyOf(c.db.Text(t, "SELECT min(operation_id) FROM loopx_control_plane.authority_commits"), running)
	lose := loss.prepare(t, c)
	if hasSecondHost && loss.isGone {
		writeOnSecondHost(c.operatorAt(c.db.Port()))
	}
	add := []string{"todo", "add", "--role", "agent", "--text", "Order 0", "--operation-id", "acknowledged"}
	readReceipt := []string{"todo", "receipt", "--operation-id", "acknowledged"}
	added := c.askLoopX(add...)
	receipts := c.askLoopX(readReceipt...).At("receipts")
	require.NotEmpty(t, receipts)
	orders := c.listOrders()
	c.awaitCopyOf("acknowledged", running)
	checkFreshness := c.readRecipe("sh", "-mmin") + "; exit ${failed:-0}"
	isFresh := func() bool { return c.Shell(checkFreshness).Exit == 0 }
	clitest.Await(t, "the nightly check passes", isFresh)

	operator := lose()
	switch {
	case loss.isGone:
		operator.Expect("loopx-migrate status", 7, "loopx-migrate restore")
		operator.Sh("loopx-migrate restore " + c.localCopy() + " --accept server_lost:shop --reason test --yes")
	case hasSecondHost:
		writeOnSecondHost(operator)
		c.returnToCopyAfterDivergence(t, operator)
	default:
		c.catchUpByPrintedCommands(t, operator)
	}

	c.Sh("loopx-migrate status --strict")
	assert.Equal(t, orders, c.listOrders())
	retried := c.askLoopX(add...)
	assert.Equal(t, "replayed", retried.Str("status"))
	assert.Equal(t, added.Str("todo_id"), retried.Str("todo_id"))
	assert.Equal(t, receipts, c.askLoopX(readReceipt...).At("receipts"))
	c.Sh(agentWrite())
	if !loss.isGone && !hasSecondHost {
		c.askLoopX("todo", "add", "--role", "agent", "--text", "Order 00", "--operation-id", "later")
		c.awaitCopyOf("later", running)
		operator.Sh("loopx-migrate rollback --yes --no-loopx-check")
		assert.Len(t, c.listOrders(), len(orders)+2)
	}
	running.AwaitText("nothing to follow")
	running.Signal(syscall.SIGTERM)
	running.Wait().Want(t, 0, "No Goal is in PostgreSQL")
	c.Sh(checkFreshness)
	report := filepath.Join(c.folderOfCopies(), "copies.txt")
	require.NoError(t, os.Chtimes(report, time.Time{}, time.Now().Add(-time.Hour)))
	c.Expect(checkFreshness, 1, "stale")
}

func TestInteropLocalCopyBringsLostCommitsBack(t *testing.T) {
	t.Parallel()
	const sample = "a failover at a new address, v0, false"
	for _, loss := range serverLosses {
		for _, format := range []string{"v0", "v1"} {
			for _, hasSecondHost := range []bool{false, true} {
				name := fmt.Sprintf("%s, %s, %t", loss.name, format, hasSecondHost)
				if !fixture.Long() && name != sample {
					continue
				}
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					checkLossWithCopy(t, loss, format, hasSecondHost)
				})
			}
		}
	}
}
