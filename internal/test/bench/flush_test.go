package bench

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// markdownGoal is a small Goal in its Markdown file, and the flags that name that file.
func markdownGoal(b *testing.B) (goal, []string) {
	b.Helper()
	dir := b.TempDir()
	g, state := goalAt(dir), filepath.Join(dir, "ACTIVE_GOAL_STATE.md")
	text := string(fixture.Read(b, "legacy", "small", "project", ".codex", "goals", "demo-small", "ACTIVE_GOAL_STATE.md"))
	text = strings.NewReplacer("demo-small", fixture.HistoryGoal, "\nadapter_id", "\nhandoff_mode: soft_claim\nadapter_id").Replace(text)
	require.NoError(b, os.Mkdir(g.runtime, 0o700))
	require.NoError(b, os.WriteFile(state, []byte(text), 0o600))
	return g, []string{"--state-file", state, "--loopx", "none"}
}

func traceCommand(b *testing.B, argv []string, options ...string) []string {
	b.Helper()
	if _, err := exec.LookPath("strace"); err != nil {
		b.Skip("needs strace")
	}
	return slices.Concat([]string{"strace", "-f", "-qq", "--seccomp-bpf"}, options, argv)
}

// frozenFlushes counts the flushes in a trace, SQLite's included, from the first change of the selector through the
// one that makes the last change of the selector or the writer fence durable.
func frozenFlushes(trace string) (frozen int) {
	changes := regexp.MustCompile(`(provider|legacy-writer-fence)-\w+\.json"(, 0)?(\)| <unfinished)`)
	flushes := 0
	for line := range strings.Lines(trace) {
		switch {
		case changes.MatchString(line):
			frozen = flushes + 1
		case frozen > 0 && strings.Contains(line, "sync("):
			flushes++
		}
	}
	return frozen
}

// BenchmarkFlushesWhileFrozen counts them for a quiet Goal on every local route. The target is 16.
func BenchmarkFlushesWhileFrozen(b *testing.B) {
	to := func(kind string, more ...string) []string {
		return append([]string{"cutover", "--to", kind, "--max-stall", "5m"}, more...)
	}
	sqlite, journal, back := to("sqlite", "--writers-stopped"), to("file", "--writers-stopped"), []string{"rollback"}
	toMarkdown := []string{"rollback", "--accept", "legacy_read_only_in_loopx_2_1", "--owner", "bench", "--reason", "it is measured here"}
	for name, moves := range map[string][][]string{
		"markdown-to-sqlite":           {sqlite},
		"markdown-to-journal":          {journal},
		"journal-to-sqlite":            {journal, to("sqlite")},
		"sqlite-to-journal":            {sqlite, to("file")},
		"rollback-sqlite-to-markdown":  {sqlite, toMarkdown},
		"rollback-journal-to-markdown": {journal, toMarkdown},
		"rollback-sqlite-to-journal":   {journal, to("sqlite"), back},
		"rollback-journal-to-sqlite":   {sqlite, to("file"), back},
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				g, flags := markdownGoal(b)
				trace := filepath.Join(b.TempDir(), "trace")
				for _, move := range moves { // the last trace stays
					line := g.preview(b, program(b, released), slices.Concat(flags, move)...)
					run(b, traceCommand(b, line, "-o", trace, "-e", "trace=fsync,fdatasync,renameat,renameat2,unlinkat"))
				}
				text, err := os.ReadFile(trace)
				require.NoError(b, err)
				b.ReportMetric(float64(frozenFlushes(string(text))), "flushes")
			}
		})
	}
}

// BenchmarkSlowFlushes runs a default cutover from Markdown with each flush delayed by 40 ms. It has to
// succeed, with a downtime within a factor of 2 of the preview's.
func BenchmarkSlowFlushes(b *testing.B) {
	estimated := regexp.MustCompile(`Downtime +about ([\d.]+) (m?s)`)
	for b.Loop() {
		g, flags := markdownGoal(b)
		line := slices.Concat([]string{program(b, released), "--runtime-root", g.runtime, "--goal-id", fixture.HistoryGoal}, flags,
			[]string{"cutover", "--to", "sqlite", "--writers-stopped", "--yes"})
		line = traceCommand(b, line, "-o", os.DevNull, "-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:delay_enter=40000")
		screen, err := exec.Command(line[0], line[1:]...).CombinedOutput()
		found := estimated.FindSubmatch(screen)
		if err != nil || found == nil {
			b.Fatalf("%v\n%s", err, screen)
		}
		estimate, err := time.ParseDuration(string(found[1]) + string(found[2]))
		require.NoError(b, err)
		downtime := g.stalls(b).Promotion.duration()
		b.ReportMetric(float64(downtime.Milliseconds()), "ms-stall")
		b.ReportMetric(float64(downtime)/float64(estimate), "x-preview")
	}
}
