// Package grants lists, gives and revokes the right to run commands that change a Goal.
package grants

import (
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// List lists the users who have a grant, which is the right to run commands that change the
// Goal.
type List struct {
	Owner   string // owner of the runtime root, who always has a grant
	Holders []manifest.GrantChange
	Changes []manifest.GrantChange // every grant and revocation, oldest first
}

// Read reads who holds a grant and changes nothing.
func Read(env *observe.Env) (List, error) {
	owner, err := manifest.OwnerOf(env.Place.Root())
	if err != nil {
		return List{}, err
	}
	grants, _, err := env.Folder.LoadGrants()
	return List{Owner: owner, Holders: grants.Holders(), Changes: grants.Changes}, err
}

// Find returns the facts of the change that an earlier attempt at r has made, or nil.
func Find(env *observe.Env, r request.Request, fingerprint authority.Digest) (map[string]string, error) {
	grants, digest, err := env.Folder.LoadGrants()
	if err != nil {
		return nil, err
	}
	return describeChange(grants.Of(env.Principal, r.OperationID), digest, fingerprint)
}

// Apply saves the change, and returns its facts.
func Apply(env *observe.Env, r request.Request, fingerprint authority.Digest) (map[string]string, error) {
	grants, digest, err := env.Folder.LoadGrants()
	if err != nil {
		return nil, err
	}
	grants = grants.With(newGrantChange(env, r, fingerprint))
	if digest, err = env.Folder.SaveGrants(digest, grants); err != nil {
		return nil, err
	}
	return describeChange(grants.Of(env.Principal, r.OperationID), digest, fingerprint)
}

func describeChange(c *manifest.GrantChange, digest, fingerprint authority.Digest) (map[string]string, error) {
	if c == nil {
		return nil, nil
	}
	if c.Fingerprint != fingerprint {
		return nil, &manifest.TamperedError{
			File:   "grants.json",
			Detail: "operation " + c.OperationID + " is recorded there with other arguments",
		}
	}
	return map[string]string{
		"principal":     c.Principal,
		"grant":         c.Change,
		"change":        strconv.Itoa(c.Seq),
		"grants_digest": digest.String(),
	}, nil
}

// Plan checks a grant or a revocation against the current grants. It returns their digest, and its effects.
func Plan(env *observe.Env, r request.Request) (digest authority.Digest, effects []string, err error) {
	// A damaged manifest must not prevent a revocation, so an error from Load is ignored. If a frozen Goal's
	// manifest is missing, the command is refused, because it would create a new migration folder in place of
	// the lost one.
	if snap, err := env.Folder.Load(); err == nil {
		if err := env.CheckFrozenHasManifest(snap.Manifest); err != nil {
			return digest, nil, err
		}
	}
	owner, err := manifest.OwnerOf(env.Place.Root())
	if err != nil {
		return digest, nil, err
	}
	grants, digest, err := env.Folder.LoadGrants()
	if err != nil {
		return digest, nil, err
	}
	standing := grants.Current(r.Principal)
	switch {
	case r.Principal == owner:
		return digest, nil, failure.Refuse(failure.KindRefused, "owner_grant",
			"%s owns the runtime root and always has a grant; it cannot be given or revoked", owner)
	case r.Command == request.CommandGrant && standing != nil:
		return digest, nil, failure.Refuse(failure.KindRefused, "already_granted", "%s holds a grant already", r.Principal)
	case r.Command == request.CommandRevoke && standing == nil:
		return digest, nil, failure.Refuse(failure.KindRefused, "no_such_grant", "%s holds no grant", r.Principal)
	}
	effects = []string{"from then on " + r.Principal +
		" may run every command that changes this Goal, including grant and revoke"}
	if r.Command == request.CommandRevoke {
		effects = []string{
			"from then on " + r.Principal + " may run no command that changes this Goal, not even to repeat an earlier one",
			"any user with a grant can resume or abort a command that this user left unfinished",
		}
	}
	return digest, effects, nil
}

func newGrantChange(env *observe.Env, r request.Request, fingerprint authority.Digest) manifest.GrantChange {
	kind := manifest.Given
	if r.Command == request.CommandRevoke {
		kind = manifest.Withdrawn
	}
	return manifest.GrantChange{
		Change:      kind,
		Principal:   r.Principal,
		By:          env.Principal,
		Actor:       env.Actor,
		OperationID: r.OperationID,
		Fingerprint: fingerprint,
		At:          env.Now(),
	}
}
