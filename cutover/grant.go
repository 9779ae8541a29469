package cutover

import (
	"context"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// GrantList lists the users who have a grant, which is the right to run commands that change the
// Goal.
type GrantList struct {
	Owner   string // owner of the runtime root, who always has a grant
	Holders []manifest.GrantChange
	Changes []manifest.GrantChange // every grant and revocation, oldest first
}

// Grants reads who holds a grant and changes nothing.
func (f *Flow) Grants() (GrantList, error) {
	owner, err := manifest.OwnerOf(f.Place.Root())
	if err != nil {
		return GrantList{}, err
	}
	grants, _, err := f.Folder.LoadGrants()
	return GrantList{Owner: owner, Holders: grants.Holders(), Changes: grants.Changes}, err
}

// ChangeGrants previews or executes grant or revoke. Any holder of a grant may run both, since a
// holder may run every other command too. The grant of the runtime root's owner cannot be revoked.
// The only effect is one atomic replacement of grants.json.
func (f *Flow) ChangeGrants(ctx context.Context, r Request) (Result, error) {
	change := func(grants manifest.Grants, digest authority.Digest, op Operation) (*Result, error) {
		c := grants.Of(f.Principal, r.OperationID)
		if c == nil {
			return nil, nil
		}
		if c.Fingerprint != op.Fingerprint {
			return nil, &manifest.TamperedError{
				File:   "grants.json",
				Detail: "operation " + r.OperationID + " is recorded there with other arguments",
			}
		}
		return &Result{Facts: map[string]string{
			"principal":     c.Principal,
			"grant":         c.Change,
			"change":        strconv.Itoa(c.Seq),
			"grants_digest": digest.String(),
		}}, nil
	}
	return f.Once(ctx, r, Deed{
		Plan: func(context.Context) (Plan, error) { return planGrantOrRevoke(f, r) },
		Found: func(_ context.Context, op Operation) (*Result, error) {
			grants, digest, err := f.Folder.LoadGrants()
			if err != nil {
				return nil, err
			}
			return change(grants, digest, op)
		},
		Do: func(_ context.Context, op Operation) (Result, error) {
			grants, digest, err := f.Folder.LoadGrants()
			if err != nil {
				return Result{}, err
			}
			grants = grants.With(newGrantChange(f, r, op.Fingerprint))
			if digest, err = f.Folder.SaveGrants(digest, grants); err != nil {
				return Result{}, err
			}
			result, err := change(grants, digest, op)
			if err != nil {
				return Result{}, err
			}
			return *result, nil
		},
	})
}

// planGrantOrRevoke plans a grant or a revocation against the current list of grants.
func planGrantOrRevoke(f *Flow, r Request) (Plan, error) {
	// A damaged manifest must not prevent a revocation, so an error from Load is ignored. If a frozen Goal's
	// manifest is missing, the command is refused, because it would create a new migration folder in place of
	// the lost one.
	if snap, err := f.Folder.Load(); err == nil {
		if err := f.Recordless(snap.Manifest); err != nil {
			return Plan{}, err
		}
	}
	owner, err := manifest.OwnerOf(f.Place.Root())
	if err != nil {
		return Plan{}, err
	}
	grants, digest, err := f.Folder.LoadGrants()
	if err != nil {
		return Plan{}, err
	}
	p := Plan{
		SchemaVersion: PlanSchema,
		Command:       r.Command,
		GoalID:        f.Place.GoalID(),
		OperationID:   r.OperationID,
		Principal:     r.Principal,
		Grants:        digest,
		// The path tells this Goal from another project's with the same id.
		Source: PlanSide{Place: Target{Path: f.Place.Root()}.Place()},
	}
	standing := grants.Standing(r.Principal)
	switch {
	case r.Principal == owner:
		return p, hold.Refuse(hold.KindRefused, "owner_grant",
			"%s owns the runtime root and always has a grant; it cannot be given or revoked", owner)
	case r.Command == CommandGrant && standing != nil:
		return p, hold.Refuse(hold.KindRefused, "already_granted", "%s holds a grant already", r.Principal)
	case r.Command == CommandRevoke && standing == nil:
		return p, hold.Refuse(hold.KindRefused, "no_such_grant", "%s holds no grant", r.Principal)
	}
	p.Effects = []string{"from then on " + r.Principal +
		" may run every command that changes this Goal, including grant and revoke"}
	if r.Command == CommandRevoke {
		p.Effects = []string{
			"from then on " + r.Principal + " may run no command that changes this Goal, not even to repeat an earlier one",
			"any user with a grant can resume or abort a command that this user left unfinished",
		}
	}
	return p, nil
}

func newGrantChange(f *Flow, r Request, fingerprint authority.Digest) manifest.GrantChange {
	kind := manifest.Given
	if r.Command == CommandRevoke {
		kind = manifest.Withdrawn
	}
	return manifest.GrantChange{
		Change:      kind,
		Principal:   r.Principal,
		By:          f.Principal,
		Actor:       f.Actor,
		OperationID: r.OperationID,
		Fingerprint: fingerprint,
		At:          f.Now(),
	}
}
