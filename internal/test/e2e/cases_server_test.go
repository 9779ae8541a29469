package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// The answer to each COMMIT of an import is lost in turn. What was committed is told as
// done or as unknown, never as failed, and the same line finishes it: one row each.
func TestCase60CommitAnswerLost_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for lost := 1; lost <= 2; lost++ {
		t.Run(fmt.Sprintf("commit %d", lost), func(t *testing.T) {
			c, dir := NewServerCase(t, "60-commit-answer-lost", "pg-amb")
			proxy := pgtest.NewProxy(t, c.Cluster, func(n int) pgtest.Fate {
				if n == lost {
					return pgtest.LoseAnswer
				}
				return pgtest.Deliver
			})
			c.ProxyPort = proxy.Port()
			g := c.Flags(dir, "t1")
			line := RunJSON(t, 0, WithArgs(g, c.MoveArgs("import", "t1")...)...).Next.Argv[2:]
			first := Run(t, append([]string{"--output=json"}, line...)...)
			if first.Exit != 0 && first.Exit != 6 {
				t.Fatalf("the first call ends with %d: %s", first.Exit, first.Stdout)
			}
			if proxy.Commits() < lost {
				t.Fatalf("%d COMMITs passed; the answer to none was lost", proxy.Commits())
			}
			if again := RunJSON(t, 0, line...); first.Exit == 0 && again.Status != "replayed" {
				t.Errorf("the second call is %s", again.Status)
			}
			if got := c.Count(t); got != "2 rows, last 2" {
				t.Errorf("the server holds %s", got)
			}
			RunJSON(t, 0, line...)
			RunJSON(t, 0, WithArgs(g, "compare")...)
		})
	}
}

// A tenant that sees nothing is missing, and never equal to a Goal with two transactions;
// no tenant is refused as an argument; a role that row-level security does not bind is named.
func TestCase63RowLevelSecurityShowsNothing(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	c, dir := NewServerCase(t, "63-row-level-security-shows-nothing", "pg-rls")
	for _, none := range [][]string{nil, {"--tenant="}} {
		refused := RunJSON(t, 2, WithArgs(append(GoalFlags(dir, c.Goal), none...), "import", "--to", c.URLForRole(c.Operator))...)
		if refused.ReasonCode != "tenant_required" {
			t.Errorf("without a tenant: %s", refused.ReasonCode)
		}
	}
	PreviewAndExecute(t, 0, WithArgs(c.Flags(dir, "t1"), c.MoveArgs("import", "t1")...)...)
	compare := func(tenant string) []string {
		return WithArgs(append(GoalFlags(dir, c.Goal), "--tenant="+tenant), "compare", "--left", "file:", "--right", c.URLForRole(c.Operator))
	}
	RunJSON(t, 0, compare("t1")...)
	RunJSON(t, 4, compare("t2")...)
	if got := c.Count(t); got != "2 rows, last 2" {
		t.Errorf("the server holds %s", got)
	}
	seen := Run(t, WithArgs(append(GoalFlags(dir, c.Goal), "--tenant=t1"), "verify", c.URLForRole(pgtest.Admin))...)
	if seen.Exit != 0 || !strings.Contains(seen.Stdout, "row_security_bypassed") {
		t.Errorf("as a superuser: exit %d\n%s%s", seen.Exit, seen.Stdout, seen.Stderr)
	}
}
