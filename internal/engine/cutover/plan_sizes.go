package cutover

import (
	"context"
	"fmt"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/footprint"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// measureSizes returns the context under which verifying the history also measures it, if the move has a server.
func (p *Plan) measureSizes(ctx context.Context, from, to manifest.Binding) context.Context {
	if from.Tenant != "" || to.Tenant != "" {
		ctx, p.sizes = footprint.Measure(ctx)
	}
	return ctx
}

// serverSizes is what a preview knows about the Goal's cost in the server of its move.
type serverSizes struct {
	history          *footprint.History
	format           authority.Format
	stored           int64 // the room of the rows that the server has now
	statementTimeout time.Duration
}

// previewNotesOnSizes says what a move costs in its server. The plan has already reported a server that fails.
func (f *Flow) previewNotesOnSizes(ctx context.Context, p Plan) []Note {
	if p.sizes == nil || !p.sizes.IsLarge() {
		return nil
	}
	server := p.Source
	isTarget := p.Target.Tenant != ""
	if isTarget {
		server = p.Target
	}
	s := serverSizes{history: p.sizes}
	g := f.Goal()
	ref := g.Live(manifest.Binding{Kind: server.Kind, Tenant: server.Tenant}, driver.AccessReadOnly)
	err := g.With(ctx, ref, func(store authority.History) (err error) {
		if reader, ok := store.(driver.FootprintReader); ok {
			s.format, s.stored, s.statementTimeout, err = reader.Footprint(ctx)
		}
		return err
	})
	switch {
	case err != nil || s.format == "":
		return []Note{{"Room", "unknown, because the server did not report its sizes"}}
	case p.Command == request.CommandRollback && isTarget, p.export != nil:
		return s.describeRollback()
	case p.Command == request.CommandRollback:
		return []Note{s.describeRoom()}
	case isTarget:
		return s.describeArrival(p.clearsTarget)
	}
	return []Note{s.describeTransfer()}
}

func (s serverSizes) keepsWholeStates() bool { return s.format == "postgresql-v0" }

func (s serverSizes) cost() footprint.Cost {
	if s.keepsWholeStates() {
		return s.history.InV0()
	}
	return s.history.InV1()
}

func (s serverSizes) describeTransfer() Note {
	return Note{"Transfer", "about " + human.Size(s.cost().Transfer) + " between this host and the server"}
}

func (s serverSizes) describeRoom() Note {
	return Note{"Room", fmt.Sprintf("about %s in the server, and %s more with each commit",
		human.Size(s.cost().Room), human.Size(s.cost().Growth))}
}

func (s serverSizes) describeArrival(hasOldCopy bool) []Note {
	notes := []Note{s.describeRoom(), s.describeTransfer()}
	if v1 := s.history.InV1(); s.keepsWholeStates() {
		notes = append(notes, Note{"Format", fmt.Sprintf(
			"this database has v0. "+
				"In a new one with --store-format v1: about %s, %s with each commit, and a transfer of %s",
			human.Size(v1.Room), human.Size(v1.Growth), human.Size(v1.Transfer))})
	}
	if hasOldCopy {
		notes = append(notes, Note{"Quarantine", "needs about " + human.Size(s.stored) + " more for the old copy"})
		return append(notes, s.warnOfTimeout("this move copies the old rows", s.stored)...)
	}
	return append(notes, s.warnOfTimeout("a rollback or abort would copy the Goal's rows", s.cost().Room)...)
}

func (s serverSizes) describeRollback() []Note {
	quarantine := Note{"Quarantine", "needs about " + human.Size(s.stored) +
		" more in the server, for a copy of the Goal's rows; cutover --to sqlite needs none"}
	notes := []Note{quarantine, s.describeTransfer()}
	return append(notes, s.warnOfTimeout("the rollback copies the Goal's rows", s.stored)...)
}

// warnOfTimeout warns if quarantining rows of that room comes near the role's statement_timeout. The server's speed
// is unknown, so the estimate gets a margin.
func (s serverSizes) warnOfTimeout(action string, room int64) []Note {
	const margin = 3
	needed := s.history.QuarantineTime(room)
	if s.statementTimeout == 0 || margin*needed < s.statementTimeout {
		return nil
	}
	return []Note{{human.WarningLabel, fmt.Sprintf(
		"%s in one statement of about %s, and this role's statement_timeout is %s; raise it first",
		action, human.Duration(needed.Round(10*time.Millisecond)), human.Duration(s.statementTimeout))}}
}

// warnOfSlowJournal adds a warning to the preview of a move that ends in a journal above that size. sizeBound is an
// upper bound on the size of the commits that onto lacks.
func (pl planner) warnOfSlowJournal(ctx context.Context, p *Plan, onto manifest.Binding, sizeBound int64) {
	if pl.r.Execute || !health.IsJournal(pl.f.env(), onto) {
		return
	}
	limit := health.CachedJournalLimit(pl.f.env())
	if onto.Bytes <= limit {
		g := pl.f.Goal()
		onto.Bytes += pl.f.Stores.JournalLimit() - limit // so that JournalSizeHolds applies the lower limit
		// The plan has just verified this history, and a failed second read must not block the move.
		holds, _ := g.JournalSizeHolds(ctx, g.Live(pl.seen.Authority(), driver.AccessReadOnly), onto, sizeBound)
		if len(holds) == 0 {
			return
		}
	}
	p.Notes = append(p.Notes, Note{human.WarningLabel, "the journal will be " + health.SlowJournalEffect})
}
