package statefiletest

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestACorrectedTextHoldsTheRollback(t *testing.T) {
	t.Parallel()
	for _, formatter := range []string{"rendered", "prettier"} {
		t.Run(formatter, func(t *testing.T) {
			b, _ := formattedBakery(t, formatter)
			b.edit("oven timer", "oven_timer")
			assert.Contains(t, b.warnings(), "work_outside_authority")
			_ = b.refuses(backToFiles, "state_file_edited")
		})
	}
}

func TestATickIsReportedAlsoAfterAFormatter(t *testing.T) {
	t.Parallel()
	for _, formatter := range append([]string{"rendered"}, formatters...) {
		t.Run(formatter, func(t *testing.T) {
			b, _ := formattedBakery(t, formatter)
			b.edit("- [ ] [P0]", "- [x] [P0]")
			above, _, _ := strings.Cut(b.state(), "- [x] [P0]")
			b.warnsOf(fmt.Sprintf("edited near line %d,", strings.Count(above, "\n")+1))
		})
	}
}

func TestACorrectionInARowThatWasNotImportedHoldsTheRollback(t *testing.T) {
	t.Parallel()
	b := newBakery(t, fixture.BakeryState+"\n## Completed Work Archive\n\nLast year:\n\n- [x] Rename id to userid\n")
	move := leaveFiles
	move.Accept = append([]migrate.Acceptance{{Hold: "archived_without_identity", Reason: "test"}}, move.Accept...)
	b.run(move)
	b.edit("userid", "user_id")
	_ = b.refuses(backToFiles, "state_file_edited")
}

var (
	textOfRow      = regexp.MustCompile(`(?s)- \[ \] \[P\d\] (.*?)\n\s*<!-- loopx:todo `)
	markdownEscape = regexp.MustCompile("\\\\([\\\\*_`<&\\[\\]])")
)

// withoutLayout removes what a formatter can change by one character: an escape, and the amount of white space.
func withoutLayout(text string) string {
	return markdownEscape.ReplaceAllString(strings.Join(strings.Fields(text), " "), "$1")
}

// changeOneCharacter inserts, replaces or deletes a character. It leaves line breaks alone, and prefers markup.
func changeOneCharacter(random *rand.Rand, text string) string {
	typed := []string{"", "", " ", "*", "_", `\`, "`", "x", "/"}
	at := random.IntN(len(text))
	if text[at] == '\n' || at > 0 && text[at-1] == '\n' {
		return text
	}
	return text[:at] + typed[random.IntN(len(typed))] + text[at+random.IntN(2):]
}

func TestOneChangedCharacterIsReportedUnlessAFormatterMakesIt_Slow(t *testing.T) {
	t.Parallel()
	for stream, formatter := range append([]string{"rendered"}, formatters...) {
		t.Run(formatter, func(t *testing.T) {
			b, _ := formattedBakery(t, formatter)
			saved := b.state()
			rows := textOfRow.FindAllStringSubmatch(saved, -1)
			require.Len(t, rows, 3)
			for seed := range fixture.Scale(60, 2000) {
				random := rand.New(rand.NewPCG(uint64(seed), uint64(stream)))
				text := rows[random.IntN(len(rows))][1]
				edited := changeOneCharacter(random, text)
				if withoutLayout(edited) == withoutLayout(text) {
					continue
				}
				b.SetState(t, strings.Replace(saved, "] "+text, "] "+edited, 1))
				require.Contains(t, b.warnings(), "work_outside_authority", "seed %d: %q became %q", seed, text, edited)
			}
		})
	}
}
