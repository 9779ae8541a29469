package sharedgoal

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/gateway"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// maxSkew is far more than a synchronized clock drifts, and far less than a lease lasts.
const maxSkew = 5 * time.Second

// clock is a store that knows its server's time minus this host's.
type clock interface {
	ClockSkew(context.Context) (time.Duration, error)
}

// Report is what this host lacks to work on a shared Goal.
type Report struct {
	missing   []string      // Todos whose validation command is not on this host
	directory string        // where those belong, relative to the runtime root
	skew      time.Duration // the server's clock minus this host's; zero within maxSkew
	unhooked  bool          // agents would meet a background process of LoopX that lacks the hook
}

// Check examines the Goal if its selector names PostgreSQL. An unreachable server gives an
// empty report: the command that asks reports that itself.
func Check(ctx context.Context, g *side.Goal) Report {
	s := fence.ReadSelector(g.Place).Selection
	if s == nil || s.Provider != authority.KindPostgreSQL {
		return Report{}
	}
	r := CheckTenant(ctx, g, s.TenantID)
	r.unhooked = gateway.Unhooked()
	return r
}

// CheckTenant is Check for a host that has not joined yet.
func CheckTenant(ctx context.Context, g *side.Goal, tenant string) (r Report) {
	_ = g.With(ctx, g.Live(manifest.Binding{Kind: authority.KindPostgreSQL, Tenant: tenant}, side.AccessUntouched), func(store side.History) error {
		now, err := store.Load(ctx)
		if err != nil {
			return err
		}
		dir := filepath.Join(g.Place.Root(), "goals", g.Place.GoalID(), "todo-validation-declarations")
		r.missing, r.directory = missingValidations(dir, now.Projection), g.Place.Rel(dir)
		server, has := store.(clock)
		if !has {
			return nil
		}
		offset, err := server.ClockSkew(ctx)
		if err == nil && offset.Abs() > maxSkew {
			r.skew = offset
		}
		return err
	})
	return r
}

// missingValidations looks for each Todo's command where LoopX does: by digest, then by Todo id.
func missingValidations(dir string, projection authority.Canonical) (todos []string) {
	for _, todo := range head.Of(projection).Todos {
		if string(canonical.Member(todo.Text, "completion_validation_required")) != "true" {
			continue
		}
		digest := canonical.Text(canonical.Member(todo.Text, "completion_validation_sha256"))
		if !declares(filepath.Join(dir, "blobs"), digest, digest) && !declares(dir, todo.TodoID, digest) {
			todos = append(todos, todo.TodoID)
		}
	}
	return todos
}

func declares(dir, name, digest string) bool {
	text, err := system.ReadFile(filepath.Join(dir, filepath.Base(name)+".json"))
	if err == nil {
		text, err = canonical.Append(nil, text)
	}
	return err == nil && canonical.Kind(text) == canonical.Object && canonical.Text(canonical.Member(text, "declaration_sha256")) == digest
}

// Warnings are the report for people.
func (r Report) Warnings() (warnings []string) {
	if len(r.missing) > 0 {
		const shown = 5
		names := strings.Join(r.missing[:min(shown, len(r.missing))], ", ")
		if len(r.missing) > shown {
			names += fmt.Sprintf(" and %d more", len(r.missing)-shown)
		}
		warnings = append(warnings, screen.Clean("This host lacks the validation command of "+names+", so LoopX can neither complete such a Todo here "+
			"nor update the state file. Review the commands in "+r.directory+" under the other host's runtime root, then copy them here."))
	}
	if r.skew != 0 {
		direction := "behind"
		if r.skew < 0 {
			direction = "ahead of"
		}
		warnings = append(warnings, fmt.Sprintf("This host's clock is %s %s the server's. Each host expires leases by its own clock; synchronize them.",
			r.skew.Abs().Round(time.Second), direction))
	}
	if r.unhooked {
		warnings = append(warnings, "An agent that replaces NODE_OPTIONS has started LoopX's background process without the hook. "+
			"Agents that use that process fail until loopx-migrate exec runs again. Append to NODE_OPTIONS instead.")
	}
	return warnings
}

// Facts are the report for programs, names before values.
func (r Report) Facts() (facts []any) {
	if len(r.missing) > 0 {
		facts = append(facts, "validation_missing", r.missing)
	}
	if r.skew != 0 {
		facts = append(facts, "server_clock_offset_ms", r.skew.Milliseconds())
	}
	if r.unhooked {
		facts = append(facts, "hook_missing", true)
	}
	return facts
}
