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
	speaks(ctx context.Context) error
	Item(ctx context.Context, id string) (fleet.Item, fleet.Plan, error)
	Say(ctx context.Context, host string, p fleet.Progress) error
	Keep(ctx context.Context, host, request, seal string, bundle []byte) error
	ReportHealth(ctx context.Context, request string, h fleet.Health) error
	Kept(ctx context.Context, request string) (bool, error)
	Report(ctx context.Context, a fleet.Agent, goals []fleet.Goal) error
	Unseen(ctx context.Context, host string) ([]string, error)
	Now() time.Time // by its clock: the hours of a plan are the same on all hosts
}

// link is a database whose log has one line when it is away, and one when it is back.
type link struct {
	*ledger.Ledger
	*voice
	log *slog.Logger
}

func newLink(ctx context.Context, l *ledger.Ledger, log *slog.Logger) *link {
	return &link{Ledger: l, log: l.Quiet(ctx, log)}
}

func (l *link) note(err error) error {
	if away(err) {
		l.log.Warn("the database did not answer", "cause", cause(err))
	}
	return err
}

// Item is that of the ledger, and does not wait for a host that was cut off.
func (l *link) Item(ctx context.Context, id string) (fleet.Item, fleet.Plan, error) {
	ctx, cancel := context.WithTimeout(ctx, patient)
	defer cancel()
	item, plan, err := l.Ledger.Item(ctx, id)
	return item, plan, l.note(err)
}

// Say is like Item.
func (l *link) Say(ctx context.Context, host string, p fleet.Progress) error {
	ctx, cancel := context.WithTimeout(ctx, patient)
	defer cancel()
	return l.note(l.Ledger.Say(ctx, host, p))
}

// ReportHealth is like Item.
func (l *link) ReportHealth(ctx context.Context, request string, h fleet.Health) error {
	ctx, cancel := context.WithTimeout(ctx, patient)
	defer cancel()
	return l.note(l.Ledger.ReportHealth(ctx, request, h))
}

// Report is like Item.
func (l *link) Report(ctx context.Context, a fleet.Agent, goals []fleet.Goal) error {
	ctx, cancel := context.WithTimeout(ctx, patient)
	defer cancel()
	return l.note(l.Ledger.Report(ctx, a, goals))
}

// Keep is like Item, with more time for more bytes.
func (l *link) Keep(ctx context.Context, host, request, seal string, bundle []byte) error {
	ctx, cancel := context.WithTimeout(ctx, longest/2)
	defer cancel()
	return l.note(l.Ledger.Keep(ctx, host, request, seal, bundle))
}

// Unseen is like Item.
func (l *link) Unseen(ctx context.Context, host string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, patient)
	defer cancel()
	names, err := l.Ledger.Unseen(ctx, host)
	return names, l.note(err)
}

// Kept is like Item.
func (l *link) Kept(ctx context.Context, request string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, patient)
	defer cancel()
	kept, err := l.Ledger.Kept(ctx, request)
	return kept, l.note(err)
}

// away reports whether something may work when it is tried again.
func away(err error) bool { return err != nil && hold.AsRefusal(err).Kind == hold.KindUnreachable }

// cause is an error in one line: a driver lists each try in a line of its own, and the last one says why it gave up.
func cause(err error) string {
	first, tries, _ := strings.Cut(err.Error(), "\n")
	return strings.TrimSpace(first + " " + strings.TrimSpace(tries[strings.LastIndexByte(tries, '\n')+1:]))
}
