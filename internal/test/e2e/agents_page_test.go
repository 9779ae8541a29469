package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// The prompt of docs/agents.md is followed without a terminal, on a Goal that has each kind of hold.
func TestAgentsPage(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	page, err := os.ReadFile(filepath.Join(fixture.Root(t), "docs", "agents.md"))
	if err != nil {
		t.Fatal(err)
	}
	shown := regexp.MustCompile(`(?m)^ +\$ (.*)$`).FindAllStringSubmatch(string(page), -1)
	if len(shown) != 3 {
		t.Fatalf("the page shows %q", shown)
	}
	list, preview, check := shown[0][1], shown[1][1], shown[2][1]
	agent := clitest.New(t).With("LOOPX_MIGRATE_REGISTRY=" + filepath.Join(fixture.Copy(t, "legacy/small"), "project", ".loopx", "registry.json"))
	shell := func(command string, exit int) string {
		t.Helper()
		return agent.Expect(strings.ReplaceAll(command, "GOAL", "demo-small"), exit)
	}
	if out := shell(list, 0); !regexp.MustCompile(`demo-small +Markdown`).MatchString(out) {
		t.Fatalf("the list is\n%s", out)
	}

	acceptable := regexp.MustCompile(`yes; --accept (\w+):(\S+)`)
	holds := acceptable.FindAllStringSubmatch(shell(preview, 3), -1)
	if len(holds) == 0 {
		t.Fatal("the preview shows no hold with its record")
	}
	answers := []string{"--writers-stopped", "--handoff-mode hard_lease", "--owner ana --reason known"}
	for _, hold := range holds {
		answers[2] += " --accept " + hold[1] + ":" + hold[2]
	}
	for i, answer := range answers {
		if flag, _, _ := strings.Cut(answer, " "); !strings.Contains(string(page), flag) {
			t.Errorf("the page lacks %s", flag)
		}
		if out := shell(preview+" "+answers[(i+1)%3]+" "+answers[(i+2)%3], 3); strings.Contains(out, "--execute") {
			t.Errorf("without %s the preview offers the execution:\n%s", answer, out)
		}
	}

	_, next, _ := strings.Cut(shell(preview+" "+strings.Join(answers, " "), 0), "\nnext:\n")
	if next = strings.TrimSpace(next); !strings.HasSuffix(next, "--execute") {
		t.Fatalf("the next command is %q", next)
	}
	shell(next, 0)
	if out := shell(check, 0); !strings.HasPrefix(out, "LIVE") || !strings.Contains(out, "SQLite") {
		t.Errorf("the check shows\n%s", out)
	}
}
