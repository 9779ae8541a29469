package rehearsal

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// serverChooser identifies PostgreSQL servers, and starts private ones.
type serverChooser struct {
	// Locate returns the identity of the database at a URL.
	Locate func(ctx context.Context, url string) (DatabaseIdentity, error)
	// Start starts a private server with LoopX's schema. Calling remove stops and deletes it.
	Start func(context.Context) (url string, remove func() error, err error)
}

// Forbid adds each server to the guard's production databases. It fails if one cannot be identified,
// because no server could then be verified as safe for the copies.
func (s serverChooser) Forbid(ctx context.Context, guard *Guard, servers []string) error {
	for _, server := range servers {
		if server == "" {
			continue
		}
		at, err := s.Locate(ctx, server)
		if err != nil {
			return &failure.Refusal{
				Kind:   failure.KindUnreachable,
				Reason: "production_unreachable",
				Err:    err,
				Sentence: "the production server's identity cannot be read, so " + reason.Options(ctx).Server +
					" cannot be verified to be a different server",
			}
		}
		guard.Servers = append(guard.Servers, at)
	}
	return nil
}

// Choose returns the server for the copies: the one at url or, if url is empty, a private server that stop
// removes.
func (s serverChooser) Choose(
	ctx context.Context,
	url, tenant string,
) (server *disposableServer, stop func() error, err error) {
	stop = func() error { return nil }
	private := url == ""
	if private {
		if url, stop, err = s.Start(ctx); err != nil {
			return nil, func() error { return nil }, err
		}
	}
	at, err := s.Locate(ctx, url)
	return &disposableServer{URL: url, Tenant: tenant, At: at, private: private}, stop, err
}
