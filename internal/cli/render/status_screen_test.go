package render

import (
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// The id of a Goal, a lock file and the rows of a store reach the screen of a status as plain text.
func TestStatusScreenEscapesControlCharacters(t *testing.T) {
	const sly = "x\x1b]0;owned\a\u009b2J\u202e"
	n := NewStatusScreen("goal"+sly, health.Status{})
	n.health.Running, n.Notes = lockfile.Holder{PID: 1, Operation: sly}, []string{"note " + sly}
	shown := strings.Join(n.Screen(time.Now(), nil, false), "\n")
	if strings.ContainsAny(shown, "\x1b\a\u009b\u202e") || strings.Count(shown, `\x1b]0;owned`) != 3 {
		t.Errorf("%q", shown)
	}
}
