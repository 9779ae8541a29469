//go:build interop && linux

package interop

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/loopx/commandcheck"
)

// loopxRefusal is a return statement with which LoopX 2.1.1 protects ownership or work.
type loopxRefusal struct {
	module string
	line   int
	name   string
	// check names the probes that are tried first, to save time. It is "" for a refusal that no probe is meant for.
	check string
}

const (
	acquireRules = "../work_items/task_lease_acquire_decision.ts"
	ownerRules   = "../work_items/task_lease_eligibility.ts"
	todoRules    = "todo_lifecycle_decision.ts"
	updateRules  = "todo_update_admission.ts"
	replayRules  = "lease_acquisition_proof.ts"

	byAcquire  = "task-lease acquire"
	byRenew    = "task-lease renew"
	byTransfer = "task-lease transfer"
	byClaim    = "todo claim"
	byKeyClaim = "todo claim --task-lease-idempotency-key"
	byUpdate   = "todo update"
	byReassign = "todo update --claimed-by"
	byBlock    = "todo update --status blocked"
	byComplete = "todo complete"
	byLink     = "todo complete --successor-todo-id"
)

// loopxRefusals were listed by a model from LoopX's source. They are those that the probed commands and flags can
// reach. A refusal is left out if, by that reading, another one or a crash would take its place.
var loopxRefusals = []loopxRefusal{
	{acquireRules, 337, "soft claims", byAcquire},
	{acquireRules, 345, "ineligible owner", byAcquire},
	{acquireRules, 353, "old version", byAcquire},
	{acquireRules, 374, "live lease", byAcquire},
	{acquireRules, 380, "used key", byAcquire},
	{acquireRules, 400, "held scope", byAcquire},
	{ownerRules, 26, "not open", byAcquire},
	{ownerRules, 28, "not registered", byAcquire},
	{ownerRules, 29, "excluded", byAcquire},
	{ownerRules, 30, "claimed", byAcquire},
	{ownerRules, 31, "user action", byAcquire},
	{"task_lease_acquire.ts", 94, "revised objective", byAcquire},
	{"task_lease_acquire.ts", 97, "acceptance", byAcquire},
	{"task_lease_acquire.ts", 102, "dependency", byAcquire},
	{replayRules, 54, "ineligible owner", byAcquire},
	{replayRules, 59, "ended lease", byAcquire},
	{replayRules, 65, "repository", byAcquire},
	{replayRules, 69, "acceptance", byAcquire},
	{replayRules, 74, "dependency", byAcquire},
	{"todo_execution_dependency.ts", 38, "before its time", byAcquire},
	{"todo_execution_dependency.ts", 57, "waits for a Todo", byRenew},
	{"command_receipt.ts", 43, "other content", "todo add"},
	{leaseRules, 224, "soft claims", byRenew},
	{leaseRules, 234, "not registered", byTransfer},
	{leaseRules, 241, "ineligible owner", byTransfer},
	{leaseRules, 243, "repository", byRenew},
	{leaseRules, 247, "old version", "task-lease release"},
	{leaseRules, 257, "release by another", "task-lease release"},
	{leaseRules, 272, "ended lease", byTransfer},
	{leaseRules, 278, "owner or key", byTransfer},
	{leaseRules, 285, "same key", byTransfer},
	{"task_lease_lifecycle.ts", 165, "dependency", byRenew},
	{"lease_claim_transfer.ts", 24, "no claim", withClaim},
	{"lease_claim_transfer.ts", 26, "removed policy", withClaim},
	{"lease_claim_transfer.ts", 29, "ineligible holder", withClaim},
	{"lease_claim_transfer.ts", 34, "ineligible receiver", withClaim},
	{"todo_claim.ts", 169, "no agent", byClaim},
	{"todo_claim.ts", 174, "for another agent", byClaim},
	{"todo_claim.ts", 188, "user Todo", byClaim},
	{"todo_claim.ts", 198, "not open", byClaim},
	{"todo_claim.ts", 205, "archived", byClaim},
	{"todo_claim.ts", 207, "removed policy", byClaim},
	{"todo_claim.ts", 228, "excluded", byClaim},
	{"todo_claim.ts", 266, "claimed", byClaim},
	{"todo_claim.ts", 448, "acceptance of a replay", byClaim},
	{"todo_claim.ts", 535, "soft claims", byKeyClaim},
	{"todo_claim.ts", 574, "lease refused", byKeyClaim},
	{"todo_claim.ts", 593, "no lease", byClaim},
	{"todo_claim.ts", 621, "revised objective", byClaim},
	{"todo_claim.ts", 625, "acceptance", byClaim},
	{"todo_claim.ts", 630, "dependency", byKeyClaim},
	{todoRules, 376, "not registered", byLink},
	{todoRules, 377, "excluded", byLink},
	{todoRules, 379, "bound to another", byLink},
	{todoRules, 380, "claimed", byLink},
	{todoRules, 393, "ineligible only agent", ""},
	{todoRules, 398, "unnamed only agent", ""},
	{todoRules, 406, "ineligible agent", byLink},
	{todoRules, 413, "action not delegated", byLink},
	{todoRules, 416, "delegate without a reason", byLink},
	{todoRules, 515, "no lease", byComplete},
	{todoRules, 523, "ended lease with soft claims", byComplete},
	{todoRules, 533, "repository", byComplete},
	{todoRules, 544, "owner or key", "todo supersede"},
	{todoRules, 556, "old version", "todo supersede"},
	{updateRules, 34, "archived", byUpdate},
	{updateRules, 48, "finished", byUpdate},
	{updateRules, 97, "ineligible agent", byReassign},
	{updateRules, 163, "block with an old lease", byBlock},
	{updateRules, 168, "block in another repository", byBlock},
	{updateRules, 201, "edit in another repository", byUpdate},
	{updateRules, 202, "edit under another lease", byUpdate},
	{updateRules, 261, "old lease", byUpdate},
	{updateRules, 267, "no claim", byUpdate},
	{"todo_update.ts", 316, "acceptance", byReassign},
	{"task_lease_proof.ts", 136, "status of a leased Todo", byBlock},
	{"todo_blocked_lifecycle.ts", 51, "another lease", byBlock},
	{"todo_create.ts", 124, "same text", "todo add"},
	{finishModule, 1326, "archived", byComplete},
	{finishModule, 1456, "dependency", byComplete},
	{finishModule, 1691, "failed validation", ""},
	{finishModule, 1715, "late successor", "todo supersede"},
	{finishModule, 1740, "acceptance check not run", ""},
	{finishModule, 1837, "same text", withSuccessor},
}

// disable removes a refusal until the test ends. If it is a function's last statement, that returns null instead.
func (c checkout) disable(t *testing.T, r loopxRefusal) {
	text, err := os.ReadFile(filepath.Join(c.coordination, r.module))
	require.NoError(t, err)
	lines := strings.SplitAfter(string(text), "\n")
	line := lines[r.line-1]
	require.Contains(t, line, "return ", "the list is for another release")
	replacement := "false && "
	if strings.HasPrefix(line, "  return ") {
		replacement = "return null; false && "
	}
	lines[r.line-1] = strings.Replace(line, "return ", replacement, 1)
	c.plant(t, fault("", r.name, "", string(text), strings.Join(lines, "")).in(r.module))
}

// drawRefusals returns the 20 refusals of the seed in SLIPS, or all of them for SLIPS=all.
func drawRefusals(t *testing.T) []loopxRefusal {
	chosen := cmp.Or(os.Getenv("SLIPS"), "1")
	if chosen == "all" {
		return loopxRefusals
	}
	seed, err := strconv.ParseUint(chosen, 10, 64)
	require.NoError(t, err)
	var drawn []loopxRefusal
	for _, i := range rand.New(rand.NewPCG(seed, 0)).Perm(len(loopxRefusals))[:20] {
		drawn = append(drawn, loopxRefusals[i])
	}
	return drawn
}

// findFirstDifference runs checks until one finds a difference, and returns its field, or "".
func findFirstDifference(t *testing.T, checks []commandcheck.ProbeCheck, first string) string {
	if i := slices.IndexFunc(checks, func(c commandcheck.ProbeCheck) bool { return c.Name == first }); i >= 0 {
		checks = slices.Concat(checks[i:i+1], checks[:i], checks[i+1:])
	}
	for _, check := range checks {
		result, err := check.Run(t.Context())
		require.NoError(t, err)
		for _, o := range result.Outcomes {
			require.Empty(t, o.Unchecked, "the slip has broken LoopX")
			if len(o.Differences) > 0 {
				return o.Differences[0].Field
			}
		}
	}
	return ""
}

func TestProbesFindDisabledRefusals_Slow(t *testing.T) {
	t.Parallel()
	c, like := newCheckout(t), readHeadInSQLite(t, packaged)
	tried, found := 0, 0
	for _, r := range drawRefusals(t) {
		t.Run(fmt.Sprintf("%s:%d %s", filepath.Base(r.module), r.line, r.name), func(t *testing.T) {
			c.disable(t, r)

			field := findFirstDifference(t, listStrictChecks(t, c.program, authority.KindSQLite, like), r.check)

			t.Log(cmp.Or(field, "missed"))
			assert.Equal(t, r.check != "", field != "", "whether a probe finds it")
			tried++
			if field != "" {
				found++
			}
		})
	}
	t.Logf("found %d of %d, from a list of %d", found, tried, len(loopxRefusals))
}
