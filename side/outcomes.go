package side

import (
	"cmp"
	"context"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// The outcome of a command that changes a Goal in a server stands there as well as in the Goal's folder, so
// that a retry finds it from another host, after a failover, and after the folder was lost. Three rules hold
// the two together:
//
//   - The server begins a row in the transaction that first changes who may write to the Goal.
//   - The folder comes first in reading and last in writing: the step is on record, then the server has its
//     answer, then the outcome is written. A command that died between any two of them is finished by the same
//     line, which finds its step on record; to tell the server again changes nothing.
//   - What a server that was away has not got, it gets with the next outcome.

// Trail is a store in a server that keeps what commands did to its Goal.
type Trail interface {
	// Entry is what the server keeps of an operation, nil for nothing.
	Entry(ctx context.Context, principal, operation string) (*authority.Entry, error)
	// Keep has the server keep answers; those that it has stay as they are.
	Keep(ctx context.Context, answered []authority.Entry) error
	// Newest are the operation ids of the last commits, the newest first.
	Newest(ctx context.Context, limit int) ([]string, error)
	// Reserve refuses the commit of these operations from now on, but for those that have one, and returns how
	// many were not reserved before.
	Reserve(ctx context.Context, operations []string) (int, error)
}

// sharedCommands are the commands that a server is told of. It is set for those that are done for every host when one
// has done them. An adoption also changes what its own host has, and another one must not take it for its own.
var sharedCommands = map[string]bool{"freeze": true, "import": true, "compare": true, "promote": true, "abort": true, "cutover": true,
	"rollback": true, "resume": true, "upgrade-head": true, "rebind": true, "adopt": false}

// Outcomes are what the commands of a Goal answered, in its folder and in its server.
type Outcomes struct{ *Goal }

// Of finds what an operation answered: in the folder, or in the server if nothing here knows the
// operation. It is nil for one that is new, or is to be finished.
func (g Outcomes) Of(ctx context.Context, c manifest.Command, content authority.Digest) (*manifest.Outcome, error) {
	stored, err := g.Folder.Outcome(c)
	if err != nil || stored != nil || !sharedCommands[c.Kind] {
		return stored, err
	}
	snap, err := g.Folder.Load()
	if err != nil || snap.Manifest.Knows(c.Principal, c.OperationID) {
		return nil, nil //nolint:nilerr // whoever reads the record says what is the matter with it
	}
	e := g.serverEntry(ctx, cmp.Or(g.tenantOf(snap.Manifest), g.Tenant), c)
	if e == nil || e.Exit == nil && e.Fingerprint == content {
		return nil, nil
	}
	o := &manifest.Outcome{SchemaVersion: manifest.OutcomeSchema, Command: e.Command, OperationID: e.ID, Principal: e.Principal, GoalID: c.GoalID,
		Fingerprint: e.Fingerprint, MigrationID: e.Migration, Phase: manifest.Phase(e.Phase), ReasonCode: e.Reason, Facts: e.Facts, At: e.At,
		Sentence: "the command was refused when it ran on " + e.Host + ", which has the whole answer", Host: e.Host}
	if e.Exit != nil {
		o.Exit = *e.Exit
	}
	return o, nil
}

// serverEntry asks the server. One that cannot be asked knows nothing: the folder is all there is then.
func (g Outcomes) serverEntry(ctx context.Context, tenant string, c manifest.Command) (e *authority.Entry) {
	_ = g.withTrail(ctx, tenant, authority.Lead{}, AccessUntouched, func(ctx context.Context, t Trail) (err error) {
		e, err = t.Entry(ctx, c.Principal, c.OperationID)
		if err != nil {
			e = nil
		}
		return err
	})
	return e
}

// Keep stores what a command answered, in the server first.
func (g Outcomes) Keep(ctx context.Context, c manifest.Command, o manifest.Outcome) error {
	snap, err := g.Folder.Load()
	_, sendToServer := sharedCommands[c.Kind]
	if err == nil && sendToServer && c.Arguments["detach"] == "" {
		o.Tenant = g.tenantOf(snap.Manifest)
	}
	if o.Tenant != "" {
		g.sendOutcomes(ctx, snap.Manifest, o)
	}
	return g.Folder.StoreOutcome(c, o)
}

// sendOutcomes sends every outcome that the server may lack. The command did what it did whatever comes of that, so
// nothing fails with it; the next one sends them again.
func (g Outcomes) sendOutcomes(ctx context.Context, m *manifest.Manifest, newest manifest.Outcome) {
	before, err := g.Folder.Outcomes()
	if err != nil {
		before = nil // one of them cannot be trusted, and the newest is
	}
	var answers []authority.Entry
	for _, o := range append(before, newest) {
		if o.Tenant != newest.Tenant {
			continue
		}
		answers = append(answers, authority.Entry{Exit: &o.Exit, Reason: o.ReasonCode, Phase: string(o.Phase), Facts: withoutPaths(o.Facts), At: o.At,
			Operation: authority.Operation{Principal: o.Principal, ID: o.OperationID, Command: o.Command, Fingerprint: o.Fingerprint, Migration: o.MigrationID}})
	}
	if m == nil {
		m = &manifest.Manifest{}
	}
	_ = g.withTrail(context.WithoutCancel(ctx), newest.Tenant, ownerIdentity(g.Folder, m), AccessWrite, func(ctx context.Context, t Trail) error {
		return t.Keep(ctx, answers)
	})
}

// withTrail opens the Goal in its server, as whoever it is.
func (g Outcomes) withTrail(ctx context.Context, tenant string, lead authority.Lead, access Access, do func(context.Context, Trail) error) error {
	url, err := g.serverURL()
	if err != nil || url == "" || tenant == "" {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, serverQueryTimeout)
	defer cancel()
	ref := Ref{Kind: authority.KindPostgreSQL, Goal: g.Place.GoalID(), Server: url, Tenant: tenant, Lead: lead, Access: access}
	return g.With(ctx, ref, func(store History) error {
		if t, able := store.(Trail); able {
			return do(ctx, t)
		}
		return nil
	})
}

// tenantOf is the one that the record moves the Goal into or out of, or that the selector names.
func (g Outcomes) tenantOf(m *manifest.Manifest) string {
	if m.Served() {
		return cmp.Or(m.Target.Tenant, m.Source.Tenant)
	}
	if s := fence.ReadSelector(g.Place).Selection; s != nil {
		return s.TenantID
	}
	return ""
}

// withoutPaths are the facts without those that hold a path: they stay on their host.
func withoutPaths(facts map[string]string) map[string]string {
	result := map[string]string{}
	for name, value := range facts {
		if !strings.HasPrefix(value, "/") && !strings.Contains(value, ":/") {
			result[name] = value
		}
	}
	return result
}
