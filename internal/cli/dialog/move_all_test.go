package dialog

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

func TestEachGoalKeepsSinceIfItsDateCannotBeRead(t *testing.T) {
	var ran [][]string
	e := &Env{
		Typed:    cmdline.Split([]string{"rollback", "--all", "--since=2h", "--yes"}),
		OpenFlow: func(*Command) (*cutover.Flow, error) { return nil, io.ErrUnexpectedEOF },
		Run: func(_ context.Context, s *Command) *Outcome {
			ran = append(ran, s.Line.Argv())
			return failedOutcome(failure.Refuse(failure.KindRefused, "wrong_phase", "it is before --since"))
		},
	}
	d := New(e, Options{Out: io.Discard, Executes: true})
	shop := []discovery.Found{{ID: "shop", Set: &locate.Set{}}}

	a, err := d.MoveAll(t.Context(), request.Request{Command: "rollback"}, time.Date(2026, 3, 1, 14, 30, 0, 0, time.UTC), shop)

	assert.ErrorContains(t, err, "before --since")
	assert.Equal(t, [][]string{{"rollback", "--since=2026-03-01T14:30:00Z"}}, ran)
	assert.Equal(t, []string{"--goal-id=shop", "rollback", "--since=2026-03-01T14:30:00Z"}, a.Next)
}

func TestQuestionNamesARecordOnceForAllItsGoals(t *testing.T) {
	var out strings.Builder
	d := New(&Env{}, Options{Out: &out, Terminal: strings.NewReader("n\n")})
	missing := hold.Hold{Code: hold.RehearsalMissing, Record: "postgresql", Detail: "there is none", Acceptable: true}

	_, err := d.askToAcceptHolds(t.Context(), hold.ByKind([]hold.Hold{missing, missing, missing})[0])

	assert.NoError(t, err)
	assert.Contains(t, out.String(), "(rehearsal_missing: postgresql)")
}
