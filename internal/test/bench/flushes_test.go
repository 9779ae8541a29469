package bench

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The crash tests keep these lists of effects equal to what the program does. SQLite's own flushes are not in them.
func TestFlushesInTheStall(t *testing.T) {
	selector := regexp.MustCompile("`(create|rename|remove) authority/provider-")
	for _, command := range []string{"cutover", "rollback"} {
		text, err := os.ReadFile(filepath.Join("..", "..", "..", "testdata", "crash", command+".md"))
		require.NoError(t, err)
		_, effects, _ := strings.Cut(string(text), "## All effects")
		changes := selector.FindAllStringIndex(effects, -1)
		if len(changes) < 2 {
			t.Fatalf("%s does not freeze and publish the selector", command)
		}
		// One more flush makes the last change of the selector durable.
		flushes := strings.Count(effects[changes[0][0]:changes[len(changes)-1][0]], "`sync") + 1
		if t.Logf("%s: %d flushes", command, flushes); flushes > 12 {
			t.Errorf("%s flushes %d times in the stall, and 12 are allowed", command, flushes)
		}
	}
}
