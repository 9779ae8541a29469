//go:build faultinject

package crashtest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// No writer fence can carry such an id.
func TestThePreviewRefusesAGoalIDWithOuterWhiteSpace(t *testing.T) {
	s := prepareMarkdownScenario(t, filepath.Join(t.TempDir(), "runtime"))
	for _, id := range []string{" shop", "shop\t", "shop\u00a0", "\ufeffshop"} {
		r := s.exec(nil, append([]string{s.program, "--output=json", "--goal-id=" + id, "--runtime-root=" + s.world.root,
			"--state-file=" + s.world.state()}, filesCutover...))
		if r.ReasonCode != "goal_id_not_one_segment" || !strings.Contains(r.Sentence, "white space") {
			t.Errorf("%q: %s: %s", id, r.ReasonCode, r.Sentence)
		}
	}
}

// The test write behind the fence reads no registry that the move itself does without.
func TestACutoverIgnoresADamagedRegistryThatItDoesNotUse(t *testing.T) {
	s := prepareMarkdownScenario(t, filepath.Join(t.TempDir(), "runtime"))
	project := filepath.Dir(s.world.state())
	registry := filepath.Join(project, ".loopx", "registry.json")
	e2e.WriteFile(t, registry, []byte(`{"goals": [{"id": "harbour-crane", "repo": "`+project+`", "state_file": "ACTIVE_GOAL_STATE.md"}]}`))
	e2e.WriteFile(t, filepath.Join(s.world.root, "registry.global.json"), []byte("{"))
	if s.do(append([]string{"--registry", registry, "--loopx", "none"}, filesCutover...)...); s.world.check(s.acknowledged) != "sqlite" {
		t.Errorf("%q takes writes", s.world.acceptingStore())
	}
}

func TestNothingIsPromotedWithoutTheWriterFence(t *testing.T) {
	s := prepareScenario(t, scenarioNamed("files-promote"))
	if err := os.Remove(filepath.Join(s.world.root, "authority-transition", "file-v0", "legacy-writer-fence-"+goalHash16+".json")); err != nil {
		t.Fatal(err)
	}
	if r := s.run(nil, "promote"); r.ReasonCode != "fence_lost" {
		t.Errorf("the preview answered %s: %s", r.ReasonCode, r.Sentence)
	}
	if s.do("abort"); s.world.writable() != "legacy" {
		t.Errorf("%q takes writes", s.world.writable())
	}
}

// The Markdown files never moved, so their abort does not need the copy that the freeze made of them.
func TestAnAbortNeedsNoCopyOfTheMarkdownFiles(t *testing.T) {
	s := prepareScenario(t, scenarioNamed("files-abort"))
	if err := os.RemoveAll(filepath.Join(s.world.root, "authority-transition", "loopx-migrate", goalHash16, "frozen")); err != nil {
		t.Fatal(err)
	}
	if s.do("abort"); s.world.writable() != "legacy" {
		t.Errorf("%q takes writes", s.world.writable())
	}
	s.world.check(s.acknowledged)
}

func TestTheDefaultStallLimitFollowsTheDisk(t *testing.T) {
	s := prepareSmallScenario(t, scenarioNamed("cutover"))
	s.program = e2e.WithRealLimits
	before := fixture.TreeHash(t, s.world.root)
	for _, c := range []struct {
		flush       string
		given       []string
		least, most time.Duration
	}{
		{"40ms", nil, 3 * time.Second, 7 * time.Second},
		{"2s", nil, 109 * time.Second, 115 * time.Second}, // a shorter limit would undo every move
		{"40ms", []string{"--max-stall", "2s"}, 2 * time.Second, 2 * time.Second},
	} {
		line := s.run([]string{"LM_SLOW_FLUSH=" + c.flush}, append([]string{"cutover", "--to", "sqlite:"}, c.given...)...).Next.Argv
		limit, err := time.ParseDuration(line[slices.Index(line, "--max-stall")+1])
		if err != nil || limit < c.least || limit > c.most {
			t.Errorf("with flushes of %s and %q, the command is %q", c.flush, c.given, line)
		}
	}
	fixture.Unchanged(t, s.world.root, before)
}

// Flushes of 150 ms make the downtime about 2.7 s.
func TestLimitThatCannotFitIsRefusedWithARetryThatDoes(t *testing.T) {
	t.Parallel()
	slowDisk := []string{"LM_SLOW_FLUSH=150ms", "LM_FAULT_MATCH=provider-"} // only the estimate needs them all
	s := prepareSmallScenario(t, scenarioNamed("cutover"))
	for _, move := range [][]string{{"cutover", "--to", "sqlite:"}, {"rollback"}} {
		refused := s.run(slowDisk, append(move, "--max-stall", "100ms")...)
		require.Equal(t, "stall_too_long", refused.ReasonCode, refused.Sentence)

		retry := s.exec(slowDisk, refused.Next.Argv)
		assert.Contains(t, fmt.Sprint(retry.Warnings), "reads are refused", "no warning of a limit above 7 s")
		moved := s.exec(slowDisk, retry.Next.Argv)
		require.Zero(t, moved.Exit, moved.Sentence)
	}
}
