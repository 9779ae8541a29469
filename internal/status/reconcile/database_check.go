package reconcile

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A command reaches PostgreSQL with what its shell supplies, and agents with what this host has recorded. This check
// finds out whether both lead to one database. It never weakens a connection that carries one of the shell's passwords:
// if libpq's variables are in the way, only the hook is asked, in a process of its own.

// unreadable is the reason code of a server that this command could not read, and that may not be given up.
const unreadable = "selected_store_unreadable"

// DatabaseFinding says how the database that a command reaches relates to that of the agents.
type DatabaseFinding int

// The findings. Unread and Unconfirmed mean that it could not be found out.
const (
	SameDatabase    DatabaseFinding = iota // also for a Goal without a database
	Unread                                 // the command does not find the Goal's database, and its shell is not why
	Unconfirmed                            // the recorded address could not be asked
	AddressOutdated                        // the recorded address no longer has the primary, and the command's URL has
	StandbyDatabase                        // the command's URL names a standby
	WrongShell                             // an input of the shell hides the Goal's database or its commits
	CopiedDatabase                         // the command's URL names a copy
	AgentsElsewhere                        // the hook's URL and the recorded one name two copies
)

// DatabaseCheck is the result of [CheckDatabase].
type DatabaseCheck struct {
	Finding DatabaseFinding
	// Err is set if what the command reads says nothing about the agents.
	Err *login.ShellError
	// Warning is the cause of Unconfirmed and AddressOutdated.
	Warning string
	// MovedTo is another URL of this host at which the database answers, if it has left the recorded one.
	MovedTo string
	// Origin is a warning that names the command's URL, if that is not the recorded one. Err includes it.
	Origin string

	g           *storeops.Goal
	store       manifest.Binding
	recordedURL string
	hookURL     string          // empty unless agents connect through this user's hook
	finding     diagnosis.Cause // what the command found in place of the Goal
	inputs      shellInputs
	// recordedLogin is the login that this command may use at recordedURL.
	recordedLogin login.Restricted
	// isUnselected is set if agents do not use the database, which then need not have any commits.
	isUnselected bool

	// These are the answers to the command's own login, to the recorded one, and to one that reaches the database.
	used, recorded, found serverReply
	foundByHook           bool
	hook                  sameness
	hookCursor            authority.Cursor
}

type skipDatabaseCheckKey struct{}

// WithoutDatabaseCheck marks a command that is meant to examine another database than the recorded one.
func WithoutDatabaseCheck(ctx context.Context) context.Context {
	return context.WithValue(ctx, skipDatabaseCheckKey{}, true)
}

// IsInServer reports whether agents need PostgreSQL for the Goal, or will once it is unfrozen. m may be nil.
func IsInServer(g *storeops.Goal, m *manifest.Manifest) bool {
	selected := fence.ReadSelector(g.Place).Selection
	if selected != nil {
		return selected.TenantID != ""
	}
	store := storeops.LocateInServer(g, m)
	return store.Identity != "" && dependsOnServer(g, m, store)
}

// CheckDatabase compares the database that a command reaches with the recorded one, and with that at hookURL unless
// it is empty. The Goal may be in PostgreSQL, have left it, or be moving into it. m may be nil.
func CheckDatabase(ctx context.Context, g *storeops.Goal, m *manifest.Manifest, hookURL string) DatabaseCheck {
	d := DatabaseCheck{g: g, store: storeops.LocateInServer(g, m), hookURL: hookURL}
	switch {
	case d.store.Tenant == "", d.store.Tenant == storename.ServiceTenant:
	case ctx.Value(skipDatabaseCheckKey{}) != nil, ctx.Err() != nil:
	case IsInServer(g, m):
		d.examine(ctx, readServer(ctx, g, g.Live(d.store, driver.AccessReadOnly)))
	default:
		d.examineUnselectedServer(ctx, m)
	}
	return d
}

// WasMade reports whether d is a result of [CheckDatabase].
func (d DatabaseCheck) WasMade() bool { return d.g != nil }

// examine compares what the command's own login has found with what this host's records lead to.
func (d *DatabaseCheck) examine(ctx context.Context, used serverReply) {
	g := d.g
	host, err := g.Folder.LoadHost()
	if err != nil || used.url == "" {
		return
	}
	d.recordedURL = host.Postgres
	d.recordedLogin = loginAt(ctx, g, host.Postgres)
	d.used = used
	d.recorded = used
	d.finding = used.fault()
	known := cmp.Or(host.Postgres, hook.CurrentUser().Server(""))
	if g.Server != "" && known != "" && pgurl.Effective(g.Server) != pgurl.Effective(known) {
		d.inputs.url = g.Server
	}
	if used.hasStore() {
		d.compareAddresses(ctx)
	} else {
		d.Finding = Unread
		d.findDatabase(ctx)
		d.judgeFailure()
	}
	if d.inputs.url != "" && !pgurl.SameAddress(pgurl.Effective(g.Server), known) {
		d.Origin = "this command used " + login.NameSource(g.Server) + ", which is not the Goal's recorded address"
	}
}

// findDatabase tries the recorded login, and then those that need nothing from this shell.
func (d *DatabaseCheck) findDatabase(ctx context.Context) {
	if d.inputs.url != "" && d.recordedURL != "" {
		d.askRecordedAddress(ctx)
		if d.recorded.hasStore() {
			d.found = d.recorded
			d.inputs.variables = listRelevantVariables(d.used, d.recordedURL)
			return
		}
	}
	d.inputs.variables = listRelevantVariables(d.used, d.recordedURL)
	for _, name := range listRelevantVariables(d.recorded, d.recordedURL) {
		if !slices.Contains(d.inputs.variables, name) {
			d.inputs.variables = append(d.inputs.variables, name)
		}
	}
	if d.recorded.isGone() && len(d.inputs.variables) == 0 {
		d.MovedTo = FindAtKnownAddress(ctx, d.g, d.store, d.listSilentURLs()...)
		return
	}
	for _, home := range listHomes(d.g) {
		if d.askWithSavedLogins(ctx, hook.User{Home: home}) {
			if home != hook.CurrentUser().Home {
				d.inputs.home = home
			}
			return
		}
	}
	if d.recorded.cause.Condition.RefusesClient() && d.recordedURL != "" {
		d.MovedTo = FindAtKnownAddress(ctx, d.g, d.store, d.listSilentURLs()...)
		d.inputs.owner = findOtherOwner(d.g)
	}
}

func (d *DatabaseCheck) askRecordedAddress(ctx context.Context) {
	url := d.recordedLogin.URL
	if url == d.used.url { // the two differ only in their protection
		return
	}
	if login.SourceOf(url) == "" { // with the added protection, it may equal the configured URL
		login.SetSource(url, login.Recorded)
	}
	isSameAddress := pgurl.SameAddress(pgurl.Effective(d.used.url), d.recordedURL)
	err := AskBriefly(ctx, url, func(ctx context.Context) error {
		d.recorded = d.readAt(ctx, url)
		return d.recorded.err
	})
	d.recorded.err = err
	d.recorded.cause = diagnosis.Of(err)
	if isSameAddress && d.used.isGone() && explainsRefusal(d.used.signOfLoss(), d.recorded.cause) {
		d.recorded = d.used
	}
}

// askWithSavedLogins tries the recorded URL and the hook's, with a home folder's passwords only.
func (d *DatabaseCheck) askWithSavedLogins(ctx context.Context, user hook.User) (isFound bool) {
	hooks := user.Server(d.recordedURL)
	isOwnHome := user == hook.CurrentUser()
	// Another home's hook may serve quite other Goals.
	hasHook := user.Consented() && hooks != "" && (isOwnHome || pgurl.SameAddress(hooks, d.recordedURL))
	var urls []string
	if d.recorded.cause.IsWrongPassword() && (!isOwnHome || hasOwnPassword(d.recordedURL)) {
		urls = append(urls, d.recordedURL)
	}
	if hasHook && !slices.Contains(urls, hooks) && !d.isSilent(hooks) {
		urls = append(urls, hooks)
	}
	for _, url := range urls {
		if saved := pgurl.WithSavedPassword(url, user.Home); saved != "" {
			if reply := d.readAt(ctx, saved); reply.hasStore() {
				d.found = reply
				d.foundByHook = hasHook && url == hooks
				return true
			}
		}
	}
	if !hasHook || len(pgurl.VariablesThatChange(hooks, hooks)) == 0 {
		return false
	}
	if identity := user.Locate(ctx, d.recordedURL, d.store.Tenant).Identity; identity == d.store.Identity {
		d.found = serverReply{expected: identity, now: authority.Glance{Identity: identity}}
		d.foundByHook = true
	}
	return d.foundByHook
}

func (d *DatabaseCheck) readAt(ctx context.Context, url string) serverReply {
	reply := serverReply{url: url, expected: d.store.Identity}
	// Without an expected identity, the stores do not fall back to another login.
	reply.now, reply.err = d.g.Stores.Glance(ctx, refAt(ctx, d.g, d.store.Tenant, url))
	reply.cause = diagnosis.Of(reply.err)
	return reply
}

func (d *DatabaseCheck) listSilentURLs() (urls []string) {
	for _, reply := range []serverReply{d.used, d.recorded} {
		if c := reply.cause.Condition; c == diagnosis.NoAnswer || c == diagnosis.Slow {
			urls = append(urls, reply.url)
		}
	}
	return urls
}

func (d *DatabaseCheck) isSilent(url string) bool {
	return slices.ContainsFunc(d.listSilentURLs(), func(silent string) bool {
		return pgurl.SameAddress(pgurl.Effective(silent), url)
	})
}

// judgeFailure decides whether the shell is why the command has not found the Goal's database.
func (d *DatabaseCheck) judgeFailure() {
	// An answer from the recorded address counts, whichever role has got it.
	isAtRecorded := pgurl.SameProject(pgurl.Effective(d.used.url), d.recordedURL)
	isConfirmed := isAtRecorded && !d.used.cause.Condition.RefusesClient()
	wasRecordedRead := d.recorded.isGone() || d.recorded.err == nil || d.recordedURL == ""
	switch {
	case d.found.hasStore(), len(d.inputs.variables) > 0, d.inputs.owner != "":
		d.reportInputs()
	case d.MovedTo != "" && d.MovedTo == hook.CurrentUser().Server(""):
		d.Finding = WrongShell
		d.Err = &login.ShellError{
			Cause:  d.finding.What + "; the Goal's database answers at the hook's address",
			Remedy: d.AdviseRecording(d.MovedTo),
		}
	case d.inputs.url != "" && !isConfirmed && !wasRecordedRead, d.failsAddedProtection():
		d.reportInputs()
	}
}

// AdviseRecording is [AdviseRecordingAddress] for a URL that may have the agents' role, with which adopt would fail.
func (d DatabaseCheck) AdviseRecording(url string) string {
	operator, role := pgurl.RoleOf(d.recordedURL), pgurl.RoleOf(url)
	operator = strings.TrimSuffix(operator, path.Ext(operator)) + path.Ext(role) // a pooler takes ROLE.PROJECT
	if d.recordedURL == "" || operator == role || pgurl.SameProject(url, d.recordedURL) {
		return AdviseRecordingAddress(url)
	}
	url = pgurl.WithRole(pgurl.WithRoleOf(url, d.recordedURL), operator)
	return AdviseRecordingAddress(url) + ", with that role's password in PGPASSWORD"
}

// refuseLoss returns an error unless the server may be given up as far as this check has shown. An input that kept
// the recorded login from being tried must be corrected first.
func (d *DatabaseCheck) refuseLoss() error {
	wasPasswordWithheld := d.recorded.cause.IsWrongPassword() && d.recordedLogin.IsPasswordWithheld
	isRecordedTried := len(d.inputs.variables) == 0 && d.inputs.owner == "" && !wasPasswordWithheld &&
		!d.failsAddedProtection()
	switch {
	case d.MovedTo != "":
		return failure.Refuse(failure.KindUnreachable, unreadable, "%s; the Goal's database answers at %s",
			d.finding.What, d.MovedTo).WithRemedy(d.AdviseRecording(d.MovedTo))
	case isRecordedTried && !d.found.hasStore() && d.recorded.signOfLoss().What != "":
		return nil
	case d.Err == nil:
		d.reportInputs()
	}
	if d.failsAddedProtection() && !d.found.hasStore() {
		setting := login.NameSetting(d.recordedLogin.ProtectedBy)
		d.Err.Remedy += "; only without " + setting + " can the server be given up"
	}
	return failure.Unreachable(unreadable, d.Err.Cause, d.Err).WithRemedy(d.Err.Remedy)
}

// serverReply is what one login has found.
type serverReply struct {
	url      string
	expected authority.Identity
	now      authority.Glance
	err      error
	cause    diagnosis.Cause
}

func readServer(ctx context.Context, g *storeops.Goal, ref driver.Ref) serverReply {
	now, err := g.Stores.Glance(ctx, ref)
	return serverReply{url: ref.Server, expected: ref.Identity, now: now, err: err, cause: diagnosis.Of(err)}
}

func (r serverReply) hasStore() bool {
	return r.err == nil && r.expected != "" && r.now.Identity == r.expected
}

// fault returns why the reply is not from the Goal's database, or the zero value if it is.
func (r serverReply) fault() diagnosis.Cause {
	switch {
	case r.hasStore() || r.cause.What != "":
		return r.cause
	case r.err != nil:
		return cmp.Or(diagnosis.OfUnrecognized(r.err), diagnosis.Cause{What: diagnosis.Describe(r.err)})
	case r.now.Standby:
		return diagnosis.Cause{What: "PostgreSQL answers from a standby of another database"}
	case r.now.End.Cursor == 0:
		return diagnosis.Cause{What: "PostgreSQL answers from another database, which does not have the Goal"}
	}
	return diagnosis.Cause{What: "PostgreSQL answers from another database"}
}

// isGone reports whether the address has no database with the Goal, and waiting would not bring one.
func (r serverReply) isGone() bool {
	isEmpty := r.err == nil && !r.hasStore() && !r.now.Standby && r.now.End.Cursor == 0
	return r.cause.Condition.Gone() || isEmpty
}

// signOfLoss returns the fault if it would let the owner give the server up, and otherwise the zero value.
func (r serverReply) signOfLoss() diagnosis.Cause {
	if r.isGone() || r.cause.Condition.RefusesClient() {
		return r.fault()
	}
	return diagnosis.Cause{}
}
