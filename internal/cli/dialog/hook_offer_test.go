//go:build unix

package dialog

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// newHostWithoutHook returns a host whose cutover is held until that is accepted or, if hookCures, the hook is installed.
func newHostWithoutHook(t *testing.T, hookCures bool) *Env {
	t.Setenv("HOME", t.TempDir())
	logsIn := filepath.Join(t.TempDir(), "logs-in")
	require.NoError(t, os.WriteFile(logsIn, []byte("#!/bin/sh\necho {}\n"), 0o700))
	e := &Env{Typed: cmdline.New("cutover"), Servers: &serversetup.Examiner{Executable: logsIn}}
	hasHook := false
	e.Run = func(_ context.Context, s *Command) *Outcome {
		hasHook = hasHook || s.Line.Has("execute")
		if s.Line.Name() == "hook" || s.Line.Has("accept") || hasHook && hookCures {
			preview := &output.Answer{Tables: []screen.Table{{}}}
			return &Outcome{Answer: preview, NextLine: s.Line.With(cmdline.On("execute"))}
		}
		held := hold.Hold{Code: "needs_service_runtime", Record: "acme", Detail: "agents would stop", Acceptable: true}
		return failedOutcome(&failure.Refusal{Kind: failure.KindRefused, Reason: held.Code, Holds: []hold.Hold{held}})
	}
	return e
}

func TestAllAcceptsTheHoldForTheHookOnlyIfItRemains(t *testing.T) {
	for name, c := range map[string]struct {
		replies                              string
		hookCures, skipsCheck, asks, accepts bool
	}{
		"the hook works":        {replies: "y\n", hookCures: true},
		"the hook is declined":  {replies: "n\ny\n", hookCures: true, asks: true, accepts: true},
		"the hook cannot write": {replies: "y\ny\n", asks: true, accepts: true},
		"LoopX is not checked":  {replies: "y\n", skipsCheck: true, accepts: true},
	} {
		t.Run(name, func(t *testing.T) {
			e := newHostWithoutHook(t, c.hookCures)
			e.LoopX = &loopx.Installation{SkipCheck: c.skipsCheck}
			var out strings.Builder
			d := New(e, Options{Out: &out, Terminal: strings.NewReader(c.replies), Server: "postgres:///unused"})
			move := e.NewCommand(locate.Choice{}, nil)
			b := &batch{Dialog: d, rows: []*goalRow{{command: move}}}
			b.previewRow(t.Context(), b.rows[0])

			require.NoError(t, b.askToResolveHolds(t.Context()))

			assert.True(t, b.rows[0].outcome.CanExecute(), "the move is still held")
			assert.Equal(t, c.accepts, move.Line.Has("accept"), "whether the hold was accepted")
			assert.Equal(t, c.asks, strings.Contains(out.String(), "Accept this hold?"), out.String())
		})
	}
}
