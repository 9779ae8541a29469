package manifest

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
)

// GrantsSchema is the schema_version of grants.json.
const GrantsSchema = "loopx_migrate_grants_v1"

// ErrGrantsStale reports that the grants were not replaced, because they changed after they were read.
var ErrGrantsStale = errors.New("the grants changed since they were read")

// Grants says who may run commands that change a Goal, in addition to the user who owns the runtime root
// and needs no grant. It is an append-only list of every grant that was given or withdrawn, so it also
// records who made each change.
type Grants struct {
	SchemaVersion string        `json:"schema_version"` // GrantsSchema
	GoalID        string        `json:"goal_id"`
	Changes       []GrantChange `json:"changes"`
}

// Given and Withdrawn are the two kinds of change.
const (
	Given     = "given"
	Withdrawn = "withdrawn"
)

// GrantChange records that an operation gave or withdrew one grant.
type GrantChange struct {
	Seq         int              `json:"seq"` // from 1, without a gap
	Change      string           `json:"change"`
	Principal   string           `json:"principal"` // the user or role that the grant is for
	By          string           `json:"by"`        // the principal who made the change
	Actor       string           `json:"actor,omitempty"`
	OperationID string           `json:"operation_id"`
	Fingerprint authority.Digest `json:"fingerprint"`
	At          time.Time        `json:"at"`
}

// Current returns the change that gave a principal its current grant, or nil if it has none.
func (g Grants) Current(principal string) *GrantChange {
	for i := len(g.Changes) - 1; i >= 0; i-- {
		if c := &g.Changes[i]; c.Principal == principal {
			if c.Change == Given {
				return c
			}
			return nil
		}
	}
	return nil
}

// Of returns the change that was made by a principal's operation, or nil.
func (g Grants) Of(by, operationID string) *GrantChange {
	for i := range g.Changes {
		if c := &g.Changes[i]; c.By == by && c.OperationID == operationID {
			return c
		}
	}
	return nil
}

// Holders returns the changes that gave the current grants, sorted by principal.
func (g Grants) Holders() []GrantChange {
	var holders []GrantChange
	for _, c := range g.Changes {
		if standing := g.Current(c.Principal); standing != nil && standing.Seq == c.Seq {
			holders = append(holders, c)
		}
	}
	slices.SortFunc(holders, func(a, b GrantChange) int { return strings.Compare(a.Principal, b.Principal) })
	return holders
}

// With returns a copy of the grants with c appended. It sets the sequence number of c.
func (g Grants) With(c GrantChange) Grants {
	c.Seq = len(g.Changes) + 1
	g.Changes = append(slices.Clone(g.Changes), c)
	return g
}

// validate returns an error for a list that no sequence of commands could have produced.
func (g Grants) validate() error {
	holds := map[string]bool{}
	for i, c := range g.Changes {
		switch {
		case c.Seq != i+1:
			return fmt.Errorf("change %d has number %d", i+1, c.Seq)
		case c.Change != Given && c.Change != Withdrawn:
			return fmt.Errorf("change %d is of an unknown kind", c.Seq)
		case c.Principal == "" || c.By == "" || c.OperationID == "":
			return fmt.Errorf("change %d does not say whose grant, by whom and by which operation", c.Seq)
		case holds[c.Principal] == (c.Change == Given):
			return fmt.Errorf("change %d contradicts the earlier changes", c.Seq)
		}
		holds[c.Principal] = c.Change == Given
	}
	return nil
}

// LoadGrants reads and verifies grants.json. A missing file means that there are no grants. A file that is
// malformed, belongs to another Goal or has an unknown schema grants nothing, and is refused with a
// *TamperedError.
func (f *Folder) LoadGrants() (Grants, authority.Digest, error) {
	var g Grants
	err := f.readDocument(grantsFormat, f.grantsPath(), &g)
	if errors.Is(err, fs.ErrNotExist) {
		return Grants{SchemaVersion: GrantsSchema, GoalID: f.goal}, authority.Digest{}, nil
	}
	if err != nil {
		return Grants{}, authority.Digest{}, err
	}
	tampered := func(format string, args ...any) (Grants, authority.Digest, error) {
		return Grants{}, authority.Digest{}, &TamperedError{
			File:   filepath.Base(f.grantsPath()),
			Detail: fmt.Sprintf(format, args...),
		}
	}
	if g.GoalID != f.goal {
		return tampered("it belongs to another goal")
	}
	if err := g.validate(); err != nil {
		return tampered("%v", err)
	}
	digest, err := DigestOf(g)
	return g, digest, err
}

// SaveGrants durably replaces the grants that were read with the digest old, and returns the digest that
// was read back. The caller must hold the operator lock. If another program has changed the file anyway,
// SaveGrants returns ErrGrantsStale. An empty SchemaVersion or GoalID is filled in.
func (f *Folder) SaveGrants(old authority.Digest, g Grants) (authority.Digest, error) {
	_, now, err := f.LoadGrants()
	if err != nil {
		return now, err
	}
	if now != old {
		return now, ErrGrantsStale
	}
	if err := g.validate(); err != nil {
		return now, err
	}
	if err := f.setGoalID(&g.GoalID); err != nil {
		return now, err
	}
	g.SchemaVersion = cmp.Or(g.SchemaVersion, GrantsSchema)
	if err := grantsFormat.write(f.grantsPath(), g); err != nil {
		return now, err
	}
	_, digest, err := f.LoadGrants()
	return digest, err
}

func (f *Folder) grantsPath() string { return filepath.Join(f.dir, "grants.json") }
