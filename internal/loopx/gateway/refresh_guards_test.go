//go:build unix

package gateway

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// The refresh keeps no copy of the file that it replaces.
func TestRefreshOverwritesNoStateFileThatHasWorkOfItsOwn(t *testing.T) {
	t.Parallel()
	const empty, ownTodo = "## Agent Todo\n", "## Agent Todo\n\n- [ ] Mine\n  <!-- loopx:todo todo_id=todo_0123456789ab status=open -->\n"
	r := newServiceRig(t, time.Minute)
	head := authority.Head{Cursor: 1, Revision: "postgresql:0123456789abcdef0123456789abcdef:1", Projection: fixture.Canonical(map[string]any{
		"leases": []any{}, "todos": []any{map[string]any{"todo_id": "todo_work", "role": "agent", "text": "Work", "status": "open", "done": false, "archive_state": "active"}}})}
	for name, c := range map[string]struct {
		before, after string
		meanwhile     func(follower) error
	}{
		"todo":     {ownTodo, ownTodo, func(follower) error { return nil }},
		"prose":    {empty, "Typed\n" + empty, func(f follower) error { return os.WriteFile(f.state, []byte("Typed\n"+empty), 0o600) }},
		"selector": {empty, empty, func(f follower) error { return os.Remove(f.place.Selector()) }},
		"unfenced": {empty, empty, func(f follower) error { return os.Remove(f.place.WriterFence()) }},
	} {
		f := r.newFollower(name)
		require.NoError(t, os.WriteFile(f.state, []byte(c.before), 0o600))
		_, err := refreshStateFile(t.Context(), f.place, f.registry, func(context.Context) (authority.Head, error) { return head, c.meanwhile(f) })
		if state, _ := os.ReadFile(f.state); err == nil || errors.Is(err, errChanged) == (name == "todo") || string(state) != c.after {
			t.Errorf("%s: got %v, and the state file is\n%s", name, err, state)
		}
	}
}

func TestRefreshReplacesAShortenedStateFileOnlyIfItIsBehind(t *testing.T) {
	t.Parallel()
	f := newServiceRig(t, time.Minute).newFollower("bench")
	head := authority.Head{Cursor: 2, Revision: "sqlite:0:2", Projection: fixture.Canonical(map[string]any{"leases": []any{}, "todos": []any{map[string]any{
		"todo_id": "todo_work", "role": "agent", "text": "Work hard", "status": "open", "done": false, "archive_state": "active", "claimed_by": "ana", "note": "long"}}})}
	const row = "- [ ] Work...\n  <!-- loopx:todo todo_id=todo_work status=open claimed_by=ana -->\n"
	short := "## Agent Todo\n<!-- loopx:todo-region-v0 role=agent begin -->\n" +
		"<!-- loopx:todo-section-projection-v0 role=agent provider_revision=sqlite:0:1 records_sha256=" + strings.Repeat("0", 64) + " -->\n" +
		"<!-- loopx:todo-archive-pointer scope=active_todo -->\n" + row + "<!-- loopx:todo-region-v0 role=agent end -->\n"
	for name, c := range map[string]struct {
		edits  []string
		behind bool
	}{
		"only a lease changed": {},
		"edited by a person":   {edits: []string{"sqlite:0:1", "sqlite:0:2", "Work...", "Rest"}},
		"added since":          {[]string{row, ""}, true},
		"claimed since":        {[]string{" claimed_by=ana", ""}, true},
		"reopened since":       {[]string{"=open", "=blocked"}, true},
	} {
		put(t, f.state, strings.NewReplacer(c.edits...).Replace(short))
		written, err := refreshStateFile(t.Context(), f.place, f.registry, func(context.Context) (authority.Head, error) { return head, nil })
		if err != nil || written != c.behind || f.has(f.state, "pointer") == c.behind {
			t.Errorf("%s: written %t, %v", name, written, err)
		}
	}
}
