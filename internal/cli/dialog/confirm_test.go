package dialog

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

func TestQuestionOfTheHookSaysWhatItDoes(t *testing.T) {
	assert.Equal(t, "Install the hook", chooseImperative("hook", cmdline.New("hook")))
	assert.Equal(t, "Remove the hook", chooseImperative("hook", cmdline.New("hook", cmdline.On("remove"))))
}

func TestQuestionAfterAComparisonIsWhetherToRecordIt(t *testing.T) {
	assert.Equal(t, "Record this comparison", chooseImperative("compare", cmdline.New("compare")))
	assert.Equal(t, "Freeze", chooseImperative("freeze", cmdline.New("freeze")))
}

func TestDeclinedPromotionAdvisesTheFileThatItLacks(t *testing.T) {
	for code, want := range map[string]string{
		"rehearsal_missing":        "promote --qualification=old.json --confirm --rehearsal FILE",
		"qualification_unsuitable": "promote --confirm --qualification FILE",
		"consumer_behind":          "",
	} {
		e := &Env{Typed: cmdline.Split([]string{"promote", "--qualification=old.json", "--confirm"})}
		e.Run = func(context.Context, *Command) *Outcome {
			return failedOutcome(&failure.Refusal{Kind: failure.KindRefused, Reason: code, Holds: []hold.Hold{{Code: code, Detail: "it is missing", Acceptable: true}}})
		}

		a, _, err := New(e, Options{Out: io.Discard, Terminal: strings.NewReader("n\n")}).Confirm(t.Context(), locate.Choice{})

		assert.ErrorContains(t, err, "you did not confirm")
		assert.Equal(t, want, strings.Join(a.Next, " "), code)
	}
}
