package main

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/programs"
)

// installed remembers which programs this host has, so that --all and --confirm ask each only once.
type installed struct {
	loopx    *loopx.Installation
	searches map[string]func() []programs.Program
}

// search is programs.Search, run once for each list of names.
func (i *installed) search(ctx context.Context, names ...string) func() []programs.Program {
	key := strings.Join(names, " ")
	if i.searches == nil {
		i.searches = map[string]func() []programs.Program{}
	}
	if i.searches[key] == nil {
		i.searches[key] = sync.OnceValue(programs.Search(ctx, names...))
	}
	return func() []programs.Program { return slices.Clone(i.searches[key]()) }
}
