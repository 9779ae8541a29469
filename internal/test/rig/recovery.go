package rig

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
)

// NewTinyOnServer is a Goal of four commits that was migrated from a journal to PostgreSQL.
func NewTinyOnServer(t *testing.T) *Rig {
	t.Helper()
	r := NewTiny(t)
	r.AddServer()
	r.MigrateToServer()
	return r
}

// PromoteWithoutRehearsal requests a promotion that accepts the lack of a rehearsal.
func PromoteWithoutRehearsal() request.Request {
	return request.Request{Command: request.CommandPromote, Accept: acceptMissingRehearsal()}
}

// MigrationFile returns the path of a file in the Goal's migration folder.
func (r *Rig) MigrationFile(name string) string {
	return filepath.Join(r.Flow.Folder.Dir(), name)
}

// PeekAtStatus is RunStatus without remembering the head.
func (r *Rig) PeekAtStatus() health.Status {
	r.Helper()
	status, err := r.Flow.Status(r.Context())
	require.NoError(r.T, err)
	return status
}

// RequireUnattendedStep returns the first printed command that needs no action by a person.
func (r *Rig) RequireUnattendedStep(status health.Status) request.Request {
	r.Helper()
	i := slices.IndexFunc(status.Next, func(step states.NextStep) bool { return step.Need == "" })
	require.NotEqual(r.T, -1, i, "every step needs a person: %s: %s",
		status.Position.Describe(), FormatNextSteps(status.Next))
	return status.Next[i].Do
}

// NewTinyThatLeftServer is a Goal that moved from PostgreSQL to SQLite, and took two commits there.
func NewTinyThatLeftServer(t *testing.T) *Rig {
	t.Helper()
	r := NewTinyOnServer(t)
	r.CutoverAndRequireSQLite()
	r.AppendCommits(authority.KindSQLite, "later", 2)
	return r
}
