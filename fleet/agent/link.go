package agent

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/fleet"
	"github.com/loopx-project/loopx-migrate/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/hold"
)

// database is what an agent asks of package ledger while it works.
type database interface {
	ensureClaim(ctx context.Context) error
	Item(ctx context.Context, id string) (fleet.Item, fleet.Plan, error)
	Say(ctx context.Context, host string, p fleet.Progress) error
	Keep(ctx context.Context, host, request, seal string, bundle []byte) error
	ReportHealth(ctx context.Context, request string, h fleet.Health) error
	Kept(ctx context.Context, request string) (bool, error)
	Report(ctx context.Context, a fleet.Agent, goals []fleet.Goal) error
	Unseen(ctx context.Context, host string) ([]string, error)
	Now() time.Time // by its clock: the hours of a plan are the same on all hosts
}

// ledgerClient is a database whose log has one line when it is away, and one when it is back.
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

// Item is that of the ledger, and does not wait for a host that was cut off.
func (l *ledgerClient) Item(ctx context.Context, id string) (fleet.Item, fleet.Plan, error) {
	ctx, cancel := context.WithTimeout(ctx, delayMedium)
	defer cancel()
	item, plan, err := l.Ledger.Item(ctx, id)
	return item, plan, l.logIfUnreachable(err)
}

// Say is like Item.
func (l *ledgerClient) Say(ctx context.Context, host string, p fleet.Progress) error {
	ctx, cancel := context.WithTimeout(ctx, delayMedium)
	defer cancel()
	return l.logIfUnreachable(l.Ledger.Say(ctx, host, p))
}

// ReportHealth is like Item.
func (l *ledgerClient) ReportHealth(ctx context.Context, request string, h fleet.Health) error {
	ctx, cancel := context.WithTimeout(ctx, delayMedium)
	defer cancel()
	return l.logIfUnreachable(l.Ledger.ReportHealth(ctx, request, h))
}

// Report is like Item.
func (l *ledgerClient) Report(ctx context.Context, a fleet.Agent, goals []fleet.Goal) error {
	ctx, cancel := context.WithTimeout(ctx, delayMedium)
	defer cancel()
	return l.logIfUnreachable(l.Ledger.Report(ctx, a, goals))
}

// Keep is like Item, with more time for more bytes.
func (l *ledgerClient) Keep(ctx context.Context, host, request, seal string, bundle []byte) error {
	ctx, cancel := context.WithTimeout(ctx, delayLong/2)
	defer cancel()
	return l.logIfUnreachable(l.Ledger.Keep(ctx, host, request, seal, bundle))
}

// Unseen is like Item.
func (l *ledgerClient) Unseen(ctx context.Context, host string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, delayMedium)
	defer cancel()
	names, err := l.Ledger.Unseen(ctx, host)
	return names, l.logIfUnreachable(err)
}

// Kept is like Item.
func (l *ledgerClient) Kept(ctx context.Context, request string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, delayMedium)
	defer cancel()
	kept, err := l.Ledger.Kept(ctx, request)
	return kept, l.logIfUnreachable(err)
}

// isUnreachable reports whether something may work when it is tried again.
func isUnreachable(err error) bool {
	return err != nil && hold.AsRefusal(err).Kind == hold.KindUnreachable
}

// oneLineError is an error in one line: a driver lists each try in a line of its own, and the last one says why it gave up.
func oneLineError(err error) string {
	first, tries, _ := strings.Cut(err.Error(), "\n")
	return strings.TrimSpace(first + " " + strings.TrimSpace(tries[strings.LastIndexByte(tries, '\n')+1:]))
}
