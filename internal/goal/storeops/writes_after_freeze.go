package storeops

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/commitdiff"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Violation describes a change to a store that is fenced or retired, and therefore must not change.
type Violation struct {
	Where       string
	Cursor      authority.Cursor // the first unexpected commit
	OperationID string
	Detail      string
}

// FindViolations checks whether the source has changed since a freeze fenced it or a promotion retired it.
// It checks nothing during an unfinished command, when the source's location is uncertain. Edits
// before the last commit are found only if readAll is set, which reads the entire history.
func (g *Goal) FindViolations(ctx context.Context, m *manifest.Manifest, readAll bool) ([]Violation, error) {
	if m == nil || m.Intent != nil {
		return nil, nil
	}
	source := g.Endpoint(m, Source)
	if markdown, isMarkdown := source.(markdownStore); isMarkdown {
		change, err := markdown.findChangesSinceFreeze()
		if change == nil {
			return nil, err
		}
		return []Violation{change.Violation}, nil
	}
	switch m.Phase {
	case manifest.PhaseFrozen, manifest.PhaseImported, manifest.PhaseVerified, manifest.PhasePromoted:
	default:
		return nil, nil
	}
	ref, err := source.CurrentRef(driver.AccessReadOnly)
	if err != nil {
		return nil, err
	}
	var violations []Violation
	if !m.Final() || ref.Path == "" { // prune may have removed a retired file, but never rows in a server
		violations, err = g.FindViolationsAt(ctx, m, ref, readAll)
	}
	if m.Final() { // no rollback needs the rows, so only new commits matter
		violations = slices.DeleteFunc(violations, func(t Violation) bool { return t.OperationID == "" })
	}
	if err != nil || m.Phase != manifest.PhasePromoted || ref.Path == "" {
		return violations, err
	}
	if v := fence.ReadSelector(g.Place).Selection; v != nil && v.Provider == m.Source.Kind && v.StoreIdentity != m.Target.Identity {
		return violations, nil // LoopX's own migration has moved the Goal back to the source's kind of store
	}
	inPlace, err := source.Ref(DefaultLocation, driver.AccessReadOnly)
	if err != nil {
		return nil, err
	}
	exists, err := Exists(inPlace.Path)
	if exists {
		violations = append(violations, Violation{Where: g.Where(inPlace),
			Detail: "a store is at the source's default location again, although the source was retired"})
	}
	return violations, err
}

// markdownChange is a change to frozen Markdown files, or to their saved copy.
type markdownChange struct {
	Violation
	values []commitdiff.Change // from the saved copy to the files; none if either cannot be read
	cause  error               // why the files cannot be imported now; it may quote them
}

func newMarkdownChange(where, detail string) *markdownChange {
	return &markdownChange{Violation: Violation{Where: where, Detail: detail}}
}

// findChangesSinceFreeze checks the saved copy of the Markdown files. Until the promotion it also
// checks that the live files have the same Todos and leases as the copy; prose may change. After
// the promotion LoopX renders into the live files, so they are not checked.
func (s markdownStore) findChangesSinceFreeze() (*markdownChange, error) {
	if s.m.Kept == nil || s.m.Phase.Closed() || s.m.Phase == manifest.PhasePlanned || s.m.Final() {
		return nil, nil
	}
	saved, err := readSavedCopy(s.frozenCopyPath(), s.m.Kept.SHA256)
	if diagnosis.IsUnread(err) {
		return nil, err
	}
	if err != nil {
		return newMarkdownChange(s.m.Kept.Where, "the saved copy of the Markdown files is missing or has changed"), nil //nolint:nilerr // reported as a change, not as an error
	}
	if s.m.Promotion != nil || s.g.Registration.StateFile == "" {
		return nil, nil
	}
	live, err := s.g.LoadFiles()
	if errors.Is(err, system.ErrTooLong) {
		return newMarkdownChange("legacy files", "a file has grown despite the fence, and is too large to read"), nil
	}
	if err != nil {
		return nil, err
	}
	live.Mode = saved.Files.Mode
	before, errBefore := markdown.Inspect(saved.Files, s.g.now()).Projection()
	now, errNow := markdown.Inspect(live, s.g.now()).Projection()
	if errBefore == nil && errNow == nil && bytes.Equal(before, now) {
		return nil, nil
	}
	change := newMarkdownChange("legacy files", "Todos or leases were written despite the fence")
	if live.StateMissing {
		change.Detail = "the state file was removed after the freeze"
	}
	if change.cause = cmp.Or(errBefore, errNow); change.cause == nil {
		change.values = commitdiff.BetweenStates(before, now)
	}
	if len(change.values) > 0 {
		change.Detail += "; the first change is in " + change.values[0].Path
	}
	return change, nil
}

// FindViolationsAt checks the source at ref for changes since the manifest recorded it. If readAll is set, it
// reads the entire history. Otherwise it checks only the last commit. If that differs, it reads the
// newer commits in order to report the first unexpected one.
func (g *Goal) FindViolationsAt(ctx context.Context, m *manifest.Manifest, ref driver.Ref, readAll bool) ([]Violation, error) {
	if !readAll && g.endsAtPinnedCommit(ctx, ref, m.Source) {
		return nil, nil
	}
	if ref.Tenant != "" {
		if now, err := g.Stores.Glance(ctx, ref); err == nil && isCandidateOfUndoneRollback(m, now) {
			return nil, g.VerifyContains(ctx, ref, m.Source)
		}
	}
	from := &m.Source.End
	if readAll {
		if known, ok := g.cachedHistorySummary(ctx, ref, m.Source.Cursor); ok && known.Logical == m.Source.LogicalDigest {
			return nil, nil
		}
		from = nil
	}
	where := g.Where(ref)
	var first *Violation
	lineage, err := g.Reread(ctx, ref, from, func(row authority.Row) error {
		if row.Cursor > m.Source.Cursor && first == nil {
			first = &Violation{Where: where, Cursor: row.Cursor, OperationID: row.OperationID,
				Detail: "the original store took a commit after it was fenced or retired"}
		}
		return nil
	})
	class, reason := authority.ReasonOf(err)
	switch {
	case ctx.Err() != nil: // an interrupted read is no evidence of a write
		return nil, ctx.Err()
	case errors.Is(err, authority.ErrMissing) || err == nil && lineage.End.Cursor == 0:
		return []Violation{{Where: where, Detail: "the original store is gone"}}, nil
	case diagnosis.IsUnread(err), isAnotherDatabase(err) && ref.Tenant != "":
		return nil, err
	case class == authority.ClassFailed || class == authority.ClassUnavailable:
		return []Violation{{Where: where, Detail: fmt.Sprintf("the retired store no longer verifies (%s)", reason)}}, nil
	case err != nil:
		return nil, err
	case first != nil:
		return []Violation{*first}, nil
	case lineage.End.Cursor != m.Source.Cursor || lineage.Logical != m.Source.LogicalDigest:
		return []Violation{{
			Where: where, Cursor: lineage.End.Cursor, Detail: "the history of the retired store has changed",
		}}, nil
	}
	return nil, nil
}
