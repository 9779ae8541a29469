package reconcile

import (
	"context"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/postgres/deadline"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const (
	// briefWait is how long a daily command waits for a server that agents do not depend on.
	briefWait = 800 * time.Millisecond
	// lateFor is how long a server that was late is not asked again. Only status --watch outlasts it.
	lateFor = time.Minute
)

// ErrLate replaces the answer of a server that was asked only briefly. It says nothing about the server.
var ErrLate error = &authority.Error{
	Kind:   authority.KindPostgreSQL,
	Verb:   "glance",
	Class:  authority.ClassUnavailable,
	Reason: authority.ReasonReadUnavailable,
	Err:    diagnosis.Cause{What: "PostgreSQL did not answer within a second", Remedy: diagnosis.ReachServer, Condition: diagnosis.Slow},
}

// HasLeftServer reports whether a migration has ended with the Goal in a local store.
func HasLeftServer(m *manifest.Manifest) bool {
	return m.Intent == nil && (m.Phase.Closed() && m.Source.Tenant == "" || m.Phase == manifest.PhasePromoted && m.Target.Tenant == "")
}

// lateServersKey is the context key of a *sync.Map with the time at which each URL was late.
type lateServersKey struct{}

// WithBriefWaits marks a command that need not wait for servers that a Goal has left. All Goals and steps under the
// returned context wait for a silent server only once.
func WithBriefWaits(ctx context.Context) context.Context {
	if ctx.Value(lateServersKey{}) != nil {
		return ctx
	}
	return context.WithValue(ctx, lateServersKey{}, &sync.Map{})
}

// WithFullWaits returns a context on which [WithBriefWaits] has no effect.
func WithFullWaits(ctx context.Context) context.Context {
	return context.WithValue(ctx, lateServersKey{}, false)
}

// HasFullWaits reports whether ctx is from [WithFullWaits].
func HasFullWaits(ctx context.Context) bool {
	_, isFull := ctx.Value(lateServersKey{}).(bool)
	return isFull
}

// HasBriefWaits reports whether ctx is from [WithBriefWaits].
func HasBriefWaits(ctx context.Context) bool {
	_, isBrief := ctx.Value(lateServersKey{}).(*sync.Map)
	return isBrief
}

// AskBriefly runs a query of the server at url, and returns ErrLate if it did not end in time.
func AskBriefly(ctx context.Context, url string, ask func(context.Context) error) error {
	late, isBrief := WithBriefWaits(ctx).Value(lateServersKey{}).(*sync.Map)
	if !isBrief {
		return ask(ctx)
	}
	wait := briefWait + deadline.ExtraPatience
	stored, _ := late.Load(url)
	if since, _ := stored.(time.Time); time.Since(since) < lateFor {
		wait = 0
	}
	brief, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	err := ask(brief)
	if err == nil || brief.Err() == nil || ctx.Err() != nil {
		return err
	}
	if wait > 0 {
		late.Store(url, time.Now())
	}
	return ErrLate
}
