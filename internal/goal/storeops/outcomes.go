package storeops

import (
	"cmp"
	"context"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/postgres/deadline"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// The outcome of a command that changes a Goal in a server is stored in the server as well as in
// the migration folder. A retry thus finds it from another host, after a failover, or after the
// folder was lost. Three rules keep the two consistent:
//
//   - The server creates its entry in the first transaction that changes the Goal's fence.
//   - The folder is read first and written last: the manifest records the step, then the server
//     stores the outcome, then the folder does. After a crash in between, repeating the command finds
//     its step in the manifest and finishes. Sending an outcome twice changes nothing.
//   - Outcomes that an unreachable server missed are sent with the next one.

// CommandLog is a store in a server that keeps a log of the commands that changed its Goal, and can
// refuse lost operations.
type CommandLog interface {
	// Entry returns the server's log entry for an operation, or nil.
	Entry(ctx context.Context, principal, operation string) (*authority.Entry, error)
	// Keep stores outcomes in the server. Outcomes that it already has stay unchanged.
	Keep(ctx context.Context, answered []authority.Entry) error
	// Newest returns the operation ids of the last commits, newest first.
	Newest(ctx context.Context, limit int) ([]string, error)
	// Reserve makes the server refuse future commits with these operation ids, except ids that are
	// already committed. It returns how many were not reserved before.
	Reserve(ctx context.Context, operations []string) (int, error)
}

// commandsSentToServer lists the commands whose outcomes are sent to the server. The value is true if
// a retry on another host may return that stored outcome instead of running the command. It is false
// for adopt, which also changes the host that runs it, and so must run on every host.
var commandsSentToServer = map[string]bool{"freeze": true, "import": true, "compare": true, "promote": true, "abort": true, "cutover": true,
	"rollback": true, "resume": true, "upgrade-head": true, "rebind": true, "adopt": false}

// Outcomes reads and writes the stored outcomes of a Goal's commands, in the migration folder and
// in the server.
type Outcomes struct{ *Goal }

// Find returns an operation's stored outcome from the migration folder, or from the server if this
// host does not know the operation. It returns nil for a new or unfinished operation.
func (g Outcomes) Find(ctx context.Context, c manifest.Command, content authority.Digest) (*manifest.Outcome, error) {
	stored, err := g.Folder.Outcome(c)
	if err != nil || stored != nil || !commandsSentToServer[c.Kind] {
		return stored, err
	}
	snap, err := g.Folder.Load()
	if err != nil || snap.Manifest.Knows(c.Principal, c.OperationID) {
		return nil, nil //nolint:nilerr // the command reports an unreadable manifest when it reads it
	}
	tenant := g.tenantOf(snap.Manifest)
	if url, _ := g.serverURL(); tenant == "" && !records.IsLostAddress(g.Folder, url, g.Tenant) {
		tenant = g.Tenant
	}
	e := g.findInServerCommandLog(ctx, tenant, c)
	if e == nil || e.Exit == nil && e.Fingerprint == content {
		return nil, nil
	}
	o := &manifest.Outcome{SchemaVersion: manifest.OutcomeSchema, Command: e.Command, OperationID: e.ID, Principal: e.Principal, GoalID: c.GoalID,
		Fingerprint: e.Fingerprint, MigrationID: e.Migration, Phase: manifest.Phase(e.Phase), ReasonCode: e.Reason, Facts: e.Facts, At: e.At,
		Sentence: "the command was refused when it ran on " + e.Host + ", which has the full outcome", Host: e.Host}
	if e.Exit != nil {
		o.Exit = *e.Exit
	}
	return o, nil
}

// findInServerCommandLog returns the server's log entry for an operation. It returns nil on any error, so
// that only the migration folder counts while the server is unreachable.
func (g Outcomes) findInServerCommandLog(ctx context.Context, tenant string, c manifest.Command) (e *authority.Entry) {
	_ = g.withServerCommandLog(ctx, tenant, authority.Lead{}, driver.AccessReadOnly,
		func(ctx context.Context, t CommandLog) (err error) {
			e, err = t.Entry(ctx, c.Principal, c.OperationID)
			if err != nil {
				e = nil
			}
			return err
		})
	return e
}

// Save stores a command's outcome, first in the server and then in the migration folder.
func (g Outcomes) Save(ctx context.Context, c manifest.Command, o manifest.Outcome) error {
	snap, err := g.Folder.Load()
	_, sendToServer := commandsSentToServer[c.Kind]
	if err == nil && sendToServer && c.Arguments["detach"] == "" {
		o.Tenant = g.tenantOf(snap.Manifest)
	}
	if o.Tenant != "" {
		g.sendOutcomesToServer(ctx, snap.Manifest, o)
	}
	return g.Folder.StoreOutcome(c, o)
}

// sendOutcomesToServer sends the server every outcome that it may lack. Errors are ignored, because
// the command has already taken effect and the next command sends the outcomes again.
func (g Outcomes) sendOutcomesToServer(ctx context.Context, m *manifest.Manifest, newest manifest.Outcome) {
	before, _ := g.Folder.Outcomes() // an unreadable outcome is not sent
	var answers []authority.Entry
	for _, o := range append(before, newest) {
		if o.Tenant != newest.Tenant {
			continue
		}
		answers = append(answers, authority.Entry{Exit: &o.Exit, Reason: o.ReasonCode, Phase: string(o.Phase), Facts: factsWithoutPaths(o.Facts), At: o.At,
			Operation: authority.Operation{Principal: o.Principal, ID: o.OperationID, Command: o.Command, Fingerprint: o.Fingerprint, Migration: o.MigrationID}})
	}
	if m == nil {
		m = &manifest.Manifest{}
	}
	_ = g.withServerCommandLog(context.WithoutCancel(ctx), newest.Tenant, runtimeRootIdentity(g.Folder, m), driver.AccessWrite,
		func(ctx context.Context, t CommandLog) error {
			return t.Keep(ctx, answers)
		})
}

// withServerCommandLog opens the Goal in its server, and passes the server's command log to the given
// function. It does not check the server's identity. It does nothing if no server or tenant is known.
func (g Outcomes) withServerCommandLog(ctx context.Context, tenant string,
	lead authority.Lead, access driver.Access, do func(context.Context, CommandLog) error) error {
	url, err := g.serverURL()
	if err != nil || url == "" || tenant == "" {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, serverQueryTimeout+deadline.ExtraPatience)
	defer cancel()
	ref := driver.Ref{Kind: authority.KindPostgreSQL, Goal: g.Place.GoalID(), Server: url, Tenant: tenant, Lead: lead, Access: access}
	return g.With(ctx, ref, func(store authority.History) error {
		if t, ok := store.(CommandLog); ok {
			return do(ctx, t)
		}
		return nil
	})
}

// tenantOf returns the tenant that the migration moves the Goal into or out of, or else the one
// that the selector names.
func (g Outcomes) tenantOf(m *manifest.Manifest) string {
	if m.UsesServer() {
		return cmp.Or(m.Target.Tenant, m.Source.Tenant)
	}
	if s := fence.ReadSelector(g.Place).Selection; s != nil {
		return s.TenantID
	}
	return ""
}

// factsWithoutPaths returns the facts that contain no absolute path or URL, because those must not leave
// this host.
func factsWithoutPaths(facts map[string]string) map[string]string {
	result := map[string]string{}
	for name, value := range facts {
		if !strings.HasPrefix(value, "/") && !strings.Contains(value, ":/") {
			result[name] = value
		}
	}
	return result
}
