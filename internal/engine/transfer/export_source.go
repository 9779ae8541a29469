package transfer

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/format/validation"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/hiddenstore"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// exportSource describes the Goal that an export reads, in the form of a hand-over's record.
type exportSource struct {
	transferlog.Record
	// omissions has a sentence for each thing that the Goal has lost, and that its backup therefore lacks.
	omissions []string
}

// findSource finds the authority and the project's registry entry. For a Goal that was handed over, it takes both
// from the hand-over's record, so that a lost file can be written again.
func findSource(ctx context.Context, f *cutover.Flow, r request.Request) (s exportSource, err error) {
	switch open, err := transferlog.Open(f.Folder); {
	case err != nil:
		return s, err
	// A nightly export into a folder must not keep writing hand-over files of a Goal that is now elsewhere.
	case open != nil && open.State == transferlog.HandedOver && !r.HandOver && !isFolder(r.Backup):
		return exportSource{Record: *open}, checkStillFenced(ctx, f, open)
	case open != nil:
		return s, open.Refusal()
	}
	at := f.Registration
	s.Record = transferlog.Record{GoalID: f.Place.GoalID(), Registry: at.Path, Project: at.Project, StateFile: at.StateFile}
	if err := s.findStore(ctx, f); err != nil {
		return s, err
	}
	if hidden := hiddenstore.Find(f.Stores, f.Place, at); hidden != nil {
		s.omissions = append(s.omissions, "the backup has the Markdown files, and not the store of "+
			hidden.Place.GoalID()+" in "+hidden.Place.Root()+", which may have other work; run status")
	}
	return s, s.findEntry(f, r)
}

// findStore sets s.Store to the authority. If the selector or the writer fence no longer identifies one, it uses
// the store on this host that contains the commits of all others.
func (s *exportSource) findStore(ctx context.Context, f *cutover.Flow) error {
	now, err := f.ReadState(ctx)
	if err != nil {
		return err
	}
	o := now.Observation
	if errors.Is(o.SelectedErr, authority.ErrUnavailable) {
		return o.SelectedErr
	}
	state, _ := markdown.ReadState(s.StateFile) // the inventory reports an unreadable state file
	unfenced := now.Verdict.Kind == authority.KindLegacy && o.Selector.Selection != nil && (state == nil || reconcile.ShownCursor(state) > 0)
	s.Store = now.Authority()
	if !now.Verdict.Blocked && !unfenced {
		return nil
	}
	cause := cmp.Or(now.Verdict.Detail, "the writer fence is missing")
	switch best, err := mostCompleteStore(ctx, f, now); {
	case err != nil:
		return err
	case best != nil:
		s.Store = manifest.Binding{Kind: best.Ref.Kind, Identity: best.Ref.Identity}
		s.omissions = append(s.omissions, "no store is the authority now ("+cause+"), so the backup has the commits of "+best.Ref.Kind.Called()+"; run status")
		return nil
	case unfenced:
		return nil
	}
	remedy := "follow `status` until the Goal takes writes again"
	if o.Selector.Frozen != nil {
		remedy = "back this Goal up before the freeze, or after `abort` or `promote`"
	}
	return failure.Refuse(failure.KindRefused, "no_store_is_authority", "no store is the authority now: %s", cause).
		WithRemedy(remedy)
}

// mostCompleteStore returns the local store that contains the commits of all others. It returns nil if the newest
// commits may be elsewhere: in a server, in Markdown files, or in a store that is damaged or was moved aside.
func mostCompleteStore(ctx context.Context, f *cutover.Flow, now observe.State) (*reconcile.Copy, error) {
	o, m := now.Observation, now.Snapshot.Manifest
	if selected := o.Selector.Selection; selected != nil && (selected.TenantID != "" || !slices.Contains(o.Stores(), selected.Provider)) {
		return nil, nil
	}
	if frozen := o.Selector.Frozen; frozen != nil && frozen.From != authority.KindSQLite && frozen.From != authority.KindFile || frozen == nil && mayBeInServer(m) {
		return nil, nil
	}
	copies, err := reconcile.Local(ctx, f.Goal(), m, o)
	copies = slices.DeleteFunc(copies, func(c reconcile.Copy) bool {
		isRetiredMarkdown := c.Ref.Kind == authority.KindLegacy && o.Selector.Selection != nil
		return c.Unfenced || isRetiredMarkdown
	})
	for _, c := range copies {
		behind := slices.ContainsFunc(copies, func(other reconcile.Copy) bool { return c.Shared(other.History) < max(other.End(), other.Claimed) })
		if !c.Damaged && !behind && reconcile.InPlace(f.Goal(), c.Ref) {
			return &c, err
		}
	}
	return nil, err
}

// findEntry reads the Goal's entry from the project's registry. A plain backup falls back to the machine's
// registry, or to no entry at all.
func (s *exportSource) findEntry(f *cutover.Flow, r request.Request) error {
	id, machinePath := s.GoalID, filepath.Join(f.Place.Root(), registry.Global)
	given, err := registry.Read(s.Registry)
	machine := given
	if s.Registry != machinePath {
		machine, _ = registry.Read(machinePath) // ignore a damaged registry, which LoopX cannot use either
	}
	s.Global = machine.Entry(id) != nil
	if own := given.Entry(id).Text("source_registry"); err == nil && own != "" && filepath.Base(s.Registry) == registry.Global {
		s.Registry = pathname.Resolve(own, s.Project)
		given, err = registry.Read(s.Registry)
	}
	switch entry := given.Entry(id); {
	case entry != nil:
		s.Entry = string(entry.JSON())
	case s.Registry == "" && (r.HandOver || s.Global || s.Store.Kind == authority.KindLegacy):
		return failure.Refuse(failure.KindUsage, "registry_required",
			"a backup includes the Goal's registry entry, and the runtime root has no usable one").
			WithRemedy("give --registry, or run export in the project's folder without --runtime-root and LOOPX_MIGRATE_RUNTIME_ROOT")
	case r.HandOver:
		return cmp.Or(err, error(failure.Refuse(failure.KindRefused, "goal_not_registered", "the project's registry has no Goal %q", id)))
	case s.Global:
		s.omissions = append(s.omissions, s.Registry+" is missing, unreadable or without the Goal, so the settings are those of the machine's registry")
		s.Registry, s.Entry = machinePath, string(machine.Entry(id).JSON())
	default:
		s.omissions = append(s.omissions, "no registry has the Goal, so the backup lacks its settings, prose and notes; if its project exists, run loopx sync-global there")
		s.Entry = `{"id": ` + string(registry.Quote(id)) + `}`
	}
	return nil
}

// noteMissingCommands adds to the omissions each validation command that neither this host nor its service has.
func (s *exportSource) noteMissingCommands(f *cutover.Flow, head authority.Canonical) {
	needs := validation.Needs(head)
	if len(needs) == 0 {
		return
	}
	installed, _ := validation.Installed(f.Place, s.StateFile) // the inventory reports what cannot be read
	offered, _ := gateway.OfferedValidations(f.Place, validation.Digests(needs))
	for _, need := range validation.Missing(validation.Missing(needs, installed), offered) {
		s.omissions = append(s.omissions, "this host does not have the validation command of "+strings.Join(need.Todos, ", "))
	}
}

// newBackupSource describes the Goal's files for package backup. It leaves out a rollback's archive that is
// missing or damaged, so that the rest can still be backed up.
func newBackupSource(ctx context.Context, f *cutover.Flow, r *transferlog.Record, lost []string) (backup.Source, error) {
	s := backup.Source{Place: f.Place, Project: r.Project, StateFile: r.StateFile, Entry: []byte(r.Entry), Store: r.Store,
		OperationID: r.OperationID, At: f.Now(), CodexHome: os.Getenv("CODEX_HOME"), Omitted: slices.Clone(lost)}
	s.Registry, _ = registry.Read(r.Registry) // findEntry has already handled any error
	if r.State != "" {
		s.HandOverID = r.HandOverID()
	}
	if home, err := os.UserHomeDir(); err == nil {
		s.Home, s.CodexHome = pathname.Resolve(home, ""), cmp.Or(s.CodexHome, filepath.Join(home, ".codex"))
	}
	if r.Store.Kind != authority.KindLegacy {
		if state, err := markdown.ReadState(r.StateFile); err == nil && r.StateFile != "" && isStateFileWithoutProse(state) {
			s.Omitted = append(s.Omitted, "the backup has no prose, since the state file is empty or a stub; an earlier backup may have it")
		}
		return s, nil
	}
	snap, err := f.Folder.Load()
	archive := findRetainedArchive(snap.Manifest)
	if err != nil || archive == nil {
		return s, err
	}
	path := filepath.Join(f.Place.Root(), filepath.FromSlash(archive.Where))
	if seal, err := export.VerifyFile(ctx, path); err == nil && seal.SHA256 == archive.SHA256 {
		s.Retained = archive
	} else {
		s.Omitted = append(s.Omitted, path+" is missing or damaged, so the receipts from before the Goal's rollback are left out")
	}
	return s, ctx.Err()
}

// findRetainedArchive returns the history of a Goal that is in Markdown files, or nil. A rollback lets agents use the
// files before it closes its manifest, and may be killed in between.
func findRetainedArchive(m *manifest.Manifest) *manifest.Archive {
	if m != nil && m.Phase == manifest.PhaseExported && m.Rollback != nil && m.Rollback.Archive != nil {
		return m.Rollback.Archive
	}
	return m.RetainedArchive()
}
