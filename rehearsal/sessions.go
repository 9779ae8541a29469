package rehearsal

import (
	"context"
	"errors"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
)

// sessions are the LoopX sessions that run on the copies. As on a real host, one background process serves
// all local stores. PostgreSQL needs a second one, which has the hook.
type sessions struct {
	mu      sync.Mutex
	local   *loopx.Session
	hooked  map[string]*loopx.Session // by the runtime root that the gateway serves, "" for any
	cleanUp []func() error
}

// needsOwnSession reports whether a copy must not share a background process. LoopX remembers only 128 MiB of
// verified journals, so long ones would evict each other, and verifying one delays the requests for all other copies.
func (r *run) needsOwnSession(kind authority.Kind) bool {
	return loopx.IsLongJournal(kind, r.historySize)
}

// sessionFor returns the session for a copy, and gives it access to the copy's files.
func (r *run) sessionFor(ctx context.Context, at goalCopy, kind authority.Kind) (_ *loopx.Session, err error) {
	all := r.sessions
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.local == nil {
		if all.local, err = r.startSession(ctx, nil); err != nil {
			return nil, err
		}
	}
	if err := all.local.Give(at.dir); err != nil {
		return nil, err
	}
	if r.needsOwnSession(kind) {
		return r.startSession(ctx, nil)
	}
	if kind != authority.KindPostgreSQL {
		return all.local, nil
	}
	config := gateway.Config{Stores: r.Stores, Server: r.Server.URL}
	if as := all.local.Account(); as != nil { // another user must not choose the root that this one reads
		config.Root = at.place.Root()
		config.Users = []int{as.UID}
	}
	if all.hooked[config.Root] == nil {
		variables, stop, err := gateway.Start(ctx, config, nil)
		if err != nil {
			return nil, err
		}
		all.cleanUp = append(all.cleanUp, stop)
		if all.hooked[config.Root], err = r.startSession(ctx, variables); err != nil {
			return nil, err
		}
	}
	return all.hooked[config.Root], nil
}

func (r *run) startSession(ctx context.Context, variables []string) (*loopx.Session, error) {
	s, err := r.installed.Isolated(ctx)
	if err != nil {
		return nil, explainLoopXError(ctx, err)
	}
	s.Env = append(s.Env, variables...)
	s.BorrowCompileCache()
	s.ShareImports()
	r.sessions.cleanUp = append(r.sessions.cleanUp, s.Close)
	return s, nil
}

// close ends LoopX's processes, and then the gateways that they use.
func (s *sessions) close() (err error) {
	for i := len(s.cleanUp) - 1; i >= 0; i-- {
		err = errors.Join(err, s.cleanUp[i]())
	}
	return err
}
