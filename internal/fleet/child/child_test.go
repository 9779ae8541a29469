package child

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Only the line that does what was previewed is ever run.
func TestExecutes(t *testing.T) {
	p := Program{Path: "/bin/loopx-migrate"}.With("--registry=/srv/r.json", "--goal-id=crane")
	words := []string{"cutover", "--to", "sqlite:", "--max-stall", "1m0s", "--accept", "text_over_500:todo_a", "--owner", "ada", "--reason", "--execute"}
	const line = "/bin/loopx-migrate --output=json --registry=/srv/r.json --goal-id=crane cutover --to sqlite: --accept text_over_500:todo_a --owner ada --reason --execute " +
		"--max-stall 1m --through 231 --operation-id op-1 --plan-digest sha256:0 --execute"
	for _, c := range []struct {
		old, changed string
		want         bool
	}{
		{"", "", true},
		{" --through 231", "", true},
		{"--reason --execute", "--reason=--execute", true},
		{"--reason --execute", "--reason=--other", false},
		{"/bin/loopx-migrate", "/tmp/other", false},
		{"--goal-id=crane", "--goal-id=quay", false},
		{"cutover", "rollback", false},
		{"sqlite:", "file:", false},
		{"todo_a", "todo_b", false},
		{"--max-stall 1m", "--max-stall 1h", false},
		{"--through", "--accept no_space:disk --through", false},
		{"--through 231", "--through", false},
		{"--plan-digest sha256:0", "--wait 1h", false},
		{"sha256:0 --execute", "sha256:0", false},
		{"sha256:0 --execute", "sha256:0 --execute quay", false},
	} {
		printed := strings.Replace(line, c.old, c.changed, 1)
		if p.isPreviewedCommand(strings.Fields(printed), words) != c.want {
			t.Errorf("%s: want %v", printed, c.want)
		}
	}
}

// The end of the context interrupts a command, which then has all the time that it needs.
func TestACommandIsInterrupted(t *testing.T) {
	begun := filepath.Join(t.TempDir(), "begun")
	const script = `trap 'echo "{\"schema_version\": \"loopx_migrate_result_v1\", \"exit\": 130, \"reason_code\": \"interrupted\"}"; exit 130' INT
		: > "$0"; while :; do sleep 0.01; done`
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		for {
			if _, err := os.Stat(begun); err == nil {
				cancel()
				return
			}
			time.Sleep(time.Millisecond)
		}
	}()
	if a := (Program{}).Execute(ctx, []string{"/bin/sh", "-c", script, begun}); a.Exit != 130 || a.Code != "interrupted" {
		t.Errorf("%+v", a)
	}
	for line, want := range map[string]string{
		"/nowhere/loopx-migrate": "program_missing", "true": "answer_unreadable",
	} {
		if a := (Program{}).Execute(t.Context(), []string{line}); a.Code != want || a.Exit == 0 || strings.Contains(a.Sentence, "nowhere") {
			t.Errorf("%s: %+v", line, a)
		}
	}
}
