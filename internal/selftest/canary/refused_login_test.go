package canary

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
)

var errLogin = &authority.Error{Kind: authority.KindPostgreSQL, Class: authority.ClassUnavailable,
	Reason: authority.ReasonReadUnavailable, Err: diagnosis.WrongPassword}

// refusingStore is a server that refuses the password.
type refusingStore struct{ authority.Store }

func (refusingStore) GoalID() string { return "shop" }

func (refusingStore) Load(context.Context) (authority.Head, error) { return authority.Head{}, errLogin }

func (refusingStore) Identity(context.Context) (authority.Identity, error) { return "", errLogin }

func (refusingStore) Receipt(context.Context, string) (authority.Receipt, error) {
	return authority.Receipt{}, errLogin
}

func TestAgentDoesNotRetryARefusedLogin(t *testing.T) {
	retries := 0
	agent := Agent{
		Plan:      Plan{Run: "run", Goal: "shop", Todos: []string{"todo_one"}, TTLSeconds: 2},
		Name:      "canary-a",
		Authority: &coordination.Authority{Store: refusingStore{}, Clock: time.Now},
		Ledger:    Ledger{Path: filepath.Join(t.TempDir(), "ledger")},
		Wait: func(context.Context, time.Duration) error {
			retries++
			return errors.New("it waits")
		},
	}
	assert.ErrorIs(t, agent.Work(t.Context()), errLogin, "reading")
	assert.ErrorIs(t, agent.claimAndWork(t.Context(), coordination.Todo{ID: "todo_one"}), errLogin, "writing")
	assert.Zero(t, retries)
}

func TestFailedAgentEndsTheOneThatWaitsForIt(t *testing.T) {
	arm := Arm{Agent: func(ctx context.Context, errand Errand) error {
		if errand.Habit == Steady {
			return errLogin
		}
		<-ctx.Done()
		return ctx.Err()
	}}
	assert.Equal(t, error(errLogin), arm.runAgents(t.Context(), Plan{}, Ledger{}))
}
