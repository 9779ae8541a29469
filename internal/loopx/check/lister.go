package check

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// lister is a session in which LoopX lists Goals, with its background process and, for PostgreSQL, its gateway.
type lister struct {
	session        *loopx.Session
	unusableReason string   // empty if the lister is usable
	stores         sync.Map // driver.Drivers by Goal id

	stopGateway func() error
	stopStart   func()
}

func (c Checker) openLister(ctx context.Context, kind authority.Kind) (*lister, error) {
	s, err := c.Installation.Session(c.Program, loopx.Owner(c.Goal.Place.Root()))
	if err != nil {
		return nil, err
	}
	s.BorrowCompileCache()
	l, config := &lister{session: s}, gateway.Config{Server: c.Goal.Server, Root: c.Goal.Place.Root()}
	if owner := s.Account(); owner != nil {
		if _, err := s.Version(ctx); err != nil { // so this cannot be the agents' LoopX
			l.unusableReason = fmt.Sprintf("the Goal's owner (uid %d) cannot run this LoopX", owner.UID)
			return l, nil
		}
		config.Users = []int{owner.UID}
	}
	switch {
	case kind != authority.KindPostgreSQL:
	case gateway.Supported() != nil:
		l.unusableReason = "LoopX opens PostgreSQL through the gateway, which does not run on this system"
	default:
		config.Stores = storesByGoal{c.Goal.Stores, &l.stores}
		if s.Env, l.stopGateway, err = gateway.Start(ctx, config, s.Env); err != nil {
			return nil, errors.Join(err, s.Close())
		}
	}
	s.ShareImports(checkModules...)
	return l, nil
}

// checkModules are what the commands of a check import in LoopX 2, in their order. Importing takes most of their time.
var checkModules = []string{"loopx.cli_runtime", "loopx.usage_ping", "loopx.cli_commands.quota_registration", "loopx.cli_commands.quota", "loopx.chat_agent",
	"loopx.cli_commands.todo_registration", "loopx.cli_commands.todo_list", "loopx.capabilities.periodic_report.post_writeback_hook", "loopx.cli_commands.todo"}

// start starts the background process once, and does not wait for it.
func (l *lister) start(ctx context.Context, p loopx.Program) {
	if l.stopStart != nil || l.unusableReason != "" {
		return
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx)) // it can outlive the step that asked for it
	var starting sync.WaitGroup
	starting.Go(func() { l.session.StartRuntime(ctx, p) })
	l.stopStart = func() {
		cancel()
		starting.Wait()
	}
}

func (l *lister) close() (err error) {
	if l.stopStart != nil {
		l.stopStart()
	}
	if l.stopGateway != nil {
		err = l.stopGateway()
	}
	return errors.Join(err, l.session.Close())
}

// storesByGoal lets a gateway read each Goal through that Goal's own connections. A check commits nothing, so
// it asks for no write access, which would rule out the hook's login that status may have used.
type storesByGoal struct {
	driver.Drivers
	own *sync.Map
}

func (s storesByGoal) storesFor(ref driver.Ref) driver.Drivers {
	if own, is := s.own.Load(ref.Goal); is {
		return own.(driver.Drivers)
	}
	return s.Drivers
}

// Open implements driver.Drivers.
func (s storesByGoal) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	ref.Access = driver.AccessLive
	return s.storesFor(ref).Open(ctx, ref)
}

// Glance implements driver.Drivers.
func (s storesByGoal) Glance(ctx context.Context, ref driver.Ref) (authority.Glance, error) {
	ref.Access = driver.AccessLive
	return s.storesFor(ref).Glance(ctx, ref)
}
