package manifest

import "time"

// Deprecated: Use the names on the right.
//
//go:fix inline
type (
	Kept  = SavedCopy
	Lead  = Ownership
	Place = RootIdentity
)

// Deprecated: Use [Folder.AdvanceSeen].
//
//go:fix inline
func (f *Folder) Remember(s Seen) error { return f.AdvanceSeen(s) }

// Deprecated: Use [Folder.EnsureRootID].
//
//go:fix inline
func (f *Folder) Bind(h *Host, at time.Time) error { return f.EnsureRootID(h, at) }

// Deprecated: Use [Folder.IsOriginal].
//
//go:fix inline
func (f *Folder) Here(h Host) (bool, error) { return f.IsOriginal(h) }

// Deprecated: Use [Folder.ResetSeen].
//
//go:fix inline
func (f *Folder) Forget(s Seen) error { return f.ResetSeen(s) }

// Deprecated: Use [Grants.Current].
//
//go:fix inline
func (g Grants) Standing(principal string) *GrantChange { return g.Current(principal) }

// Deprecated: Use [Manifest.EnsureOwnership].
//
//go:fix inline
func (m *Manifest) Leads() bool { return m.EnsureOwnership() }

// Deprecated: Use [Manifest.RecordUndo].
//
//go:fix inline
func (m *Manifest) TurnBack(back bool, undone Undone) { m.RecordUndo(back, undone) }

// Deprecated: Use [Manifest.RetainedArchive].
//
//go:fix inline
func (m *Manifest) BroughtBack() *Archive { return m.RetainedArchive() }

// Deprecated: Use [Manifest.UsesServer].
//
//go:fix inline
func (m *Manifest) Served() bool { return m.UsesServer() }

// Deprecated: Use [NewOwnership].
//
//go:fix inline
func NewLead() *Ownership { return NewOwnership() }

// Deprecated: Use [Snapshot.ForPlanDigest].
//
//go:fix inline
func (s Snapshot) Bound() Snapshot { return s.ForPlanDigest() }

// Deprecated: Use [Snapshot.Ownership].
//
//go:fix inline
func (s Snapshot) Lead() *Ownership { return s.Ownership() }

// Deprecated: Use [Folder.CloseMigration].
//
//go:fix inline
func (f *Folder) Close(old Snapshot) error { return f.CloseMigration(old) }

// Deprecated: Use [Ownership.RecordEpoch].
//
//go:fix inline
func (l *Ownership) Done(epoch uint64) { l.RecordEpoch(epoch) }

// Deprecated: Use [Phase.Describe].
//
//go:fix inline
func (p Phase) Means() string { return p.Describe() }
