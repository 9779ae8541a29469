package fence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
)

// Observation is the state of a Goal's writer fence, selector and local stores, as read from disk.
type Observation struct {
	WriterFence WriterFence
	Selector    SelectorView
	Journal     bool // a journal exists at the default location
	Database    bool // a SQLite database exists at the default location
	// Selected is the identity that the selected store reports for itself. SelectedErr is the error if it
	// could not be read.
	Selected    authority.Identity
	SelectedErr error

	databasePath string // relative to the runtime root; set if there is a database and no selector
}

// Identities returns the identity of the store that a selection names. For a missing store it returns
// authority.ErrMissing or ErrUnavailable.
type Identities func(ctx context.Context, selected Selection) (authority.Identity, error)

// Observe reads the writer fence and the selector, and checks which local stores exist. It changes nothing.
// identities is required for a Goal whose selector names a store.
func Observe(ctx context.Context, place authority.Place, identities Identities) (Observation, error) {
	if err := checkPlace(place); err != nil {
		return Observation{}, err
	}
	var o Observation
	var err error
	if o.Journal, err = pathExists(place.Journal()); err != nil {
		return o, err
	}
	if o.Database, err = pathExists(place.Database()); err != nil {
		return o, err
	}
	o.WriterFence = ReadWriterFence(place)
	o.Selector = ReadSelector(place)
	if o.Database && o.Selector.State == SelectorAbsent {
		o.databasePath = place.Rel(place.Database())
	}
	if o.Selector.State != SelectorSelection {
		return o, nil
	}
	if identities == nil {
		o.SelectedErr = errors.New("fence.Observe needs identities for a Goal whose selector names a store")
		return o, o.SelectedErr
	}
	o.Selected, o.SelectedErr = identities(ctx, *o.Selector.Selection)
	return o, nil
}

func pathExists(path string) (bool, error) {
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("look for a store: %w", err)
	}
	return true, nil
}

// Verdict says which store is the authority, or why none is.
type Verdict struct {
	Row      string // the row of the decision table that applied
	Kind     authority.Kind
	Identity authority.Identity // empty when the row does not name one
	Blocked  bool
	Reason   string   // the reason code, if Blocked
	Detail   string   // the reason as one clause for people
	Findings []string // codes of stores or selectors that exist but have no effect
	// Migration is the migration id in a frozen selector.
	Migration string
}

// Authority determines the authority by the table in docs/formats.md, "Answers". It does no I/O.
func (o Observation) Authority() Verdict {
	switch {
	case o.WriterFence.State == WriterFenceUnreadable:
		return blockedVerdict("fence unreadable", "fence_unreadable", "the writer fence: "+o.WriterFence.Problem)
	case o.Selector.State == SelectorFrozen:
		v := blockedVerdict("selector frozen by loopx-migrate", "migration_frozen",
			"the Goal is frozen by "+o.Selector.Frozen.MigrationID)
		v.Migration = o.Selector.Frozen.MigrationID
		return v
	case o.Selector.State == SelectorUnreadable:
		return blockedVerdict("selector unreadable", "selector_unreadable", "the selector: "+o.Selector.Problem)
	case o.WriterFence.State == WriterFenceAbsent:
		return o.markdownVerdict()
	case o.Selector.State == SelectorSelection:
		return o.selectedStoreVerdict()
	case o.Database:
		return blockedVerdict("fence engaged, no selector, a database", "selector_missing",
			"there is a SQLite database at "+cmp.Or(o.databasePath, "the default location")+
				", and no selector says whether it is the Goal's store")
	case o.Journal:
		return Verdict{Row: "fence engaged, no selector, a journal", Kind: authority.KindFile}
	}
	return blockedVerdict("fence engaged, no store", "authority_missing",
		"the Goal has left its Markdown files, and its store or selector is missing")
}

func blockedVerdict(row, reason, detail string) Verdict {
	return Verdict{Row: row, Blocked: true, Reason: reason, Detail: detail}
}

// markdownVerdict returns the verdict for a Goal without a writer fence. The Markdown files are then the
// authority, and any store or selector has no effect yet.
func (o Observation) markdownVerdict() Verdict {
	v := Verdict{Row: "no fence", Kind: authority.KindLegacy}
	if o.Journal {
		v.Findings = append(v.Findings, "journal_not_authority")
	}
	if o.Database {
		v.Findings = append(v.Findings, "database_not_authority")
	}
	if o.Selector.State == SelectorSelection {
		v.Findings = append(v.Findings, "provider_preselected")
	}
	return v
}

func (o Observation) selectedStoreVerdict() Verdict {
	s := o.Selector.Selection
	name := string(s.Provider)
	if s.TenantID == storename.ServiceTenant {
		name = "a service"
	}
	lacksJournal := s.Provider == authority.KindFile && !o.Journal
	lacksDatabase := s.Provider == authority.KindSQLite && !o.Database
	if lacksJournal || lacksDatabase {
		return blockedVerdict("fence engaged, selector names "+name, "selected_store_missing",
			"the selector names a "+name+" store that is not there")
	}
	if o.SelectedErr != nil {
		reason := "selected_store_unreadable"
		if errors.Is(o.SelectedErr, authority.ErrMissing) {
			reason = "selected_store_missing"
		}
		return blockedVerdict("fence engaged, selector names "+name, reason, diagnosis.Describe(o.SelectedErr))
	}
	if o.Selected != s.StoreIdentity {
		return blockedVerdict("fence engaged, selector names "+name, "selected_store_mismatch",
			fmt.Sprintf("the selector names %s, the store says %s", s.StoreIdentity, o.Selected))
	}
	return Verdict{Row: "fence engaged, selector names " + name, Kind: s.Provider, Identity: o.Selected}
}

// Stores returns the kinds of store that exist at their default locations.
func (o Observation) Stores() []authority.Kind {
	var there []authority.Kind
	if o.Journal {
		there = append(there, authority.KindFile)
	}
	if o.Database {
		there = append(there, authority.KindSQLite)
	}
	return there
}
