package rehearsal

import (
	"context"

	"github.com/loopx-project/loopx-migrate/hold"
)

// Servers tells servers apart, and starts private ones.
type Servers struct {
	// Locate asks a server who it is.
	Locate func(ctx context.Context, url string) (Whereabouts, error)
	// Start starts a private server with LoopX's schema in it, which remove removes.
	Start func(context.Context) (url string, remove func() error, err error)
}

// Forbid makes each server production. One that cannot be asked who it is cannot be told from a
// server for copies, and neither could any.
func (s Servers) Forbid(ctx context.Context, guard *Guard, servers []string) error {
	for _, server := range servers {
		if server == "" {
			continue
		}
		at, err := s.Locate(ctx, server)
		if err != nil {
			return &hold.Refusal{Kind: hold.KindUnreachable, Reason: "production_unreachable", Err: err,
				Sentence: "the production server does not tell its identity, so it cannot be proved that --server is another one"}
		}
		guard.Servers = append(guard.Servers, at)
	}
	return nil
}

// Choose returns the server for the copies: the one at a URL, or without one a private server
// that stop removes.
func (s Servers) Choose(ctx context.Context, url, tenant string) (server *Server, stop func() error, err error) {
	stop = func() error { return nil }
	if url == "" {
		if url, stop, err = s.Start(ctx); err != nil {
			return nil, func() error { return nil }, err
		}
	}
	at, err := s.Locate(ctx, url)
	return &Server{URL: url, Tenant: tenant, At: at}, stop, err
}
