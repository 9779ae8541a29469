package agent

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
)

// database is the part of the ledger that a running agent uses.
type database interface {
	ensureClaim(ctx context.Context) error
	Item(ctx context.Context, id string) (fleet.Item, fleet.Plan, error)
	Say(ctx context.Context, host string, p fleet.Progress) error
	Keep(ctx context.Context, host, request, seal string, bundle []byte) error
	ReportHealth(ctx context.Context, request string, h fleet.Health) error
	Kept(ctx context.Context, request string) (bool, error)
	Report(ctx context.Context, a fleet.Agent, goals []fleet.Goal) error
	Unseen(ctx context.Context, host string) ([]string, error)
	Now() time.Time // the database's clock, so that a plan's hours are the same on all hosts
}

// ledgerClient implements database. It adds timeouts, and logs one line when the database becomes unreachable and
// one when it is back.
type ledgerClient struct {
	*ledger.Ledger
	*hostClaim
	log *slog.Logger
}

func newLedgerClient(ctx context.Context, l *ledger.Ledger, log *slog.Logger) *ledgerClient {
	return &ledgerClient{Ledger: l, log: l.Quiet(ctx, log)}
}

func (l *ledgerClient) logIfUnreachable(err error) error {
	if isUnreachable(err) {
		l.log.Warn("the database did not answer", "cause", oneLineError(err))
	}
	return err
}

// Item calls the ledger's Item with a timeout, so that a host that is cut off does not hang.
func (l *ledgerClient) Item(ctx context.Context, id string) (fleet.Item, fleet.Plan, error) {
	ctx, cancel := context.WithTimeout(ctx, delayMedium)
	defer cancel()
	item, plan, err := l.Ledger.Item(ctx, id)
	return item, plan, l.logIfUnreachable(err)
}

// Say calls the ledger's Say with a timeout.
func (l *ledgerClient) Say(ctx context.Context, host string, p fleet.Progress) error {
	ctx, cancel := context.WithTimeout(ctx, delayMedium)
	defer cancel()
	return l.logIfUnreachable(l.Ledger.Say(ctx, host, p))
}

// ReportHealth calls the ledger's ReportHealth with a timeout.
func (l *ledgerClient) ReportHealth(ctx context.Context, request string, h fleet.Health) error {
	ctx, cancel := context.WithTimeout(ctx, delayMedium)
	defer cancel()
	return l.logIfUnreachable(l.Ledger.ReportHealth(ctx, request, h))
}

// Report calls the ledger's Report with a timeout.
func (l *ledgerClient) Report(ctx context.Context, a fleet.Agent, goals []fleet.Goal) error {
	ctx, cancel := context.WithTimeout(ctx, delayMedium)
	defer cancel()
	return l.logIfUnreachable(l.Ledger.Report(ctx, a, goals))
}

// Keep calls the ledger's Keep with a longer timeout, because a bundle may be large.
func (l *ledgerClient) Keep(ctx context.Context, host, request, seal string, bundle []byte) error {
	ctx, cancel := context.WithTimeout(ctx, delayLong/2)
	defer cancel()
	return l.logIfUnreachable(l.Ledger.Keep(ctx, host, request, seal, bundle))
}

// Unseen calls the ledger's Unseen with a timeout.
func (l *ledgerClient) Unseen(ctx context.Context, host string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, delayMedium)
	defer cancel()
	names, err := l.Ledger.Unseen(ctx, host)
	return names, l.logIfUnreachable(err)
}

// Kept calls the ledger's Kept with a timeout.
func (l *ledgerClient) Kept(ctx context.Context, request string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, delayMedium)
	defer cancel()
	kept, err := l.Ledger.Kept(ctx, request)
	return kept, l.logIfUnreachable(err)
}

// isUnreachable reports whether err means that the database is unavailable for now, so that a retry may succeed.
func isUnreachable(err error) bool {
	return err != nil && failure.AsRefusal(err).Kind == failure.KindUnreachable
}

// oneLineError shortens an error to its first and last line. The driver lists each connection attempt on its own
// line, and the last one says why it gave up.
func oneLineError(err error) string {
	first, tries, _ := strings.Cut(err.Error(), "\n")
	return strings.TrimSpace(first + " " + strings.TrimSpace(tries[strings.LastIndexByte(tries, '\n')+1:]))
}
