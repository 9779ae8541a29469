package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func TestCase30FenceWithoutCanonicalHead(t *testing.T) {
	t.Parallel()
	dir := fixture.Case(t, "30-fence-without-canonical-head")
	before := fixture.TreeHash(t, dir)
	g := GoalFlags(dir, "half-goal")
	seen := RunJSON(t, 6, WithArgs(g, "inspect")...)
	if seen.ReasonCode != "authority_missing" || seen.Facts.WriterFence.FenceID != "fence-1" {
		t.Errorf("inspect says %s and shows fence %q", seen.ReasonCode, seen.Facts.WriterFence.FenceID)
	}
	for _, command := range []string{"promote", "rollback", "abort"} {
		RunJSON(t, 3, WithArgs(g, command)...)
	}
	RunJSON(t, 6, WithArgs(g, "freeze", "--to", "sqlite:")...)
	fixture.Unchanged(t, dir, before)
}

func TestCase32RuntimeRootByAnotherName(t *testing.T) {
	t.Parallel()
	dir := fixture.Case(t, "32-runtime-root-by-another-name")
	MakeJournalGoal(t, dir, "root-goal", 5)
	g := GoalFlags(dir, "root-goal")
	PreviewAndExecute(t, 0, WithArgs(g, "freeze", "--to=sqlite:", "--runtime-root="+filepath.Join(dir, "rt2"))...)
	var first string
	for _, root := range []string{"", "rt2", "./x/../runtime", "runtime"} {
		args := WithArgs(g, "status", "--details")
		if root != "" {
			args = append(args, "--runtime-root="+root)
		}
		out := RunOn(clitest.Local(t).In(dir), args...).Want(t, 6).Stdout // nobody may write
		// above stand the lines to paste, with the root as it was typed
		_, about, _ := strings.Cut(out, "\nAuthority")
		if first == "" {
			first = about
		}
		if about != first || !strings.Contains(about, filepath.Join(dir, "runtime")+"\n") {
			t.Errorf("root %q: another answer\n%s", root, about)
		}
	}
	other := t.TempDir()
	if got := RunJSON(t, 3, WithArgs(g, "inspect", "--runtime-root="+other)...); got.ReasonCode != "two_runtime_roots" {
		t.Errorf("a root beside the registry's: %s", got.ReasonCode)
	}
}

func TestCase35ShadowCaptureStillOpen(t *testing.T) {
	t.Parallel()
	dir := fixture.Case(t, "35-shadow-capture-still-open")
	MakeJournalGoal(t, dir, "out-goal", 5)
	before := fixture.TreeHash(t, dir)
	g := GoalFlags(dir, "out-goal")
	held := RunJSON(t, 3, WithArgs(g, "freeze", "--to", "sqlite:")...)
	var records []string
	for _, h := range held.Facts.Holds {
		records = append(records, h.Record)
	}
	for _, entry := range []string{"todos/00000001.prepared.json", "todos/00000002.committed.json"} {
		if !strings.Contains(strings.Join(records, " "), entry) {
			t.Errorf("the entry %s is not named in %v", entry, records)
		}
	}
	fixture.Unchanged(t, dir, before)
	if err := os.RemoveAll(filepath.Join(dir, "runtime", "authority-shadow")); err != nil {
		t.Fatal(err)
	}
	PreviewAndExecute(t, 0, WithArgs(g, "freeze", "--to", "sqlite:")...)
}

func TestCase38JournalLineageBrokenNineWays(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	dir := fixture.Case(t, "38-journal-lineage-broken-nine-ways")
	before := fixture.TreeHash(t, dir)
	details := map[string]string{}
	for i := 1; i <= 9; i++ {
		goal := fmt.Sprintf("j-l%d", i)
		seen := RunJSON(t, 3, WithArgs(GoalFlags(dir, goal), "inspect")...)
		if s := seen.Facts.Stores[0]; s.Verified || s.Defect["class"] != "failed" {
			t.Errorf("%s: %+v", goal, s)
		}
		reason := fmt.Sprintf("%v %v %v", seen.Facts.Where["detail"], seen.Facts.Where["cursor"], seen.Facts.Where["field"])
		if other, taken := details[reason]; taken {
			t.Errorf("%s and %s have one reason: %s", goal, other, reason)
		}
		details[reason] = goal
		if got := RunJSON(t, 3, WithArgs(GoalFlags(dir, goal), "verify", "file:")...); got.ReasonCode == "store_missing" {
			t.Errorf("%s: verify says missing", goal)
		}
		RunJSON(t, 3, WithArgs(GoalFlags(dir, goal), "import", "--from", "file:", "--to", "sqlite:"+filepath.Join(dir, "t.db"))...)
	}
	fixture.Unchanged(t, dir, before)
}

func TestCase40JournalOfTheNextFormat(t *testing.T) {
	t.Parallel()
	dir := fixture.Case(t, "40-journal-of-the-next-format")
	seen := RunJSON(t, 3, WithArgs(GoalFlags(dir, "j-v1"), "inspect")...)
	if s := seen.Facts.Stores[0]; s.Format != "file-v1" || s.Transactions != 2 || !s.Verified {
		t.Errorf("%+v", s)
	}
}

// TestCasesOfOddSpellings: journals that LoopX reads and other readers stumble over.
func TestCasesOfOddSpellings(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, c := range []struct{ name, goal, finding string }{
		{"41-keys-that-look-like-integers", "j-int", ""},
		{"43-numbers-in-three-languages", "j-num", authority.FindingInexactInteger},
		{"47-proto-empty-and-twin-keys", "j-key", authority.FindingDuplicateKey},
	} {
		t.Run("Case"+c.name, func(t *testing.T) {
			dir := fixture.Case(t, c.name)
			seen := RunJSON(t, 3, WithArgs(GoalFlags(dir, c.goal), "inspect")...)
			s := seen.Facts.Stores[0]
			if !s.Verified {
				t.Fatalf("%+v", s)
			}
			found := c.finding == ""
			for _, f := range s.Findings {
				found = found || f.Code == c.finding
			}
			if !found {
				t.Errorf("%s is not reported: %+v", c.finding, s.Findings)
			}
			PreviewAndExecute(t, 0, WithArgs(GoalFlags(dir, c.goal), "import", "--from", "file:", "--to", "sqlite:"+filepath.Join(dir, "t.db"))...)
			RunJSON(t, 0, WithArgs(GoalFlags(dir, c.goal), "compare", "--left", "file:", "--right", "sqlite:"+filepath.Join(dir, "t.db"))...)
		})
	}
}

func TestCase49HeadOfAnOlderContract(t *testing.T) {
	t.Parallel()
	dir := fixture.Case(t, "49-head-of-an-older-contract")
	old := RunJSON(t, 3, WithArgs(GoalFlags(dir, "j-old"), "inspect")...)
	if len(old.Facts.Holds) != 1 || old.ReasonCode != "journal_not_authority" || !strings.Contains(old.Next.Need, "finish the import") {
		t.Errorf("a freeze that journal_not_authority refuses: %+v, next %+v", old.Facts.Holds, old.Next)
	}
	RunJSON(t, 3, WithArgs(GoalFlags(dir, "j-old"), "freeze", "--to", "sqlite:")...)
	target := "sqlite:" + filepath.Join(dir, "t.db")
	PreviewAndExecute(t, 0, WithArgs(GoalFlags(dir, "j-old"), "import", "--from", "file:", "--to", target)...)
	RunJSON(t, 0, WithArgs(GoalFlags(dir, "j-old"), "compare", "--left", "file:", "--right", target)...)
	odd := RunJSON(t, 3, WithArgs(GoalFlags(dir, "j-odd"), "inspect")...)
	if odd.ReasonCode != "contract_unknown" || odd.Facts.Holds[0].Record != "note" {
		t.Errorf("j-odd: %s %+v", odd.ReasonCode, odd.Facts.Holds)
	}
}
