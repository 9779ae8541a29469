package reconcile

import (
	"cmp"
	"context"
	"os"
	"regexp"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/failure/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/postgres/login"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/sharing/plain"
	"github.com/loopx-project/loopx-migrate/internal/stores/storename"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// A command reaches PostgreSQL with what its shell supplies, and agents with what this host has recorded. So before a
// failure is reported or a server is given up, the second look asks whether the Goal's database answers without the
// shell's inputs. It never weakens a connection that carries one of the shell's passwords: if libpq's variables are in
// the way, only the hook is asked, in a process of its own.

// unreadable is the reason code of a server that this command could not read, and that may not be given up.
const unreadable = "selected_store_unreadable"

// DatabaseCheck is the result of [CheckDatabase]. The zero value means that the command's finding stands.
type DatabaseCheck struct {
	// Err is set if the finding depends on this shell.
	Err *login.ShellError
	// MovedTo is another URL of this host at which the database answers, if it has left the recorded one.
	MovedTo string
	// Origin is a warning that names the command's URL, if that is not the recorded one. Err includes it.
	Origin string

	g           *side.Goal
	store       manifest.Binding
	recordedURL string
	finding     diagnosis.Cause // what the command found in place of the Goal
	inputs      shellInputs
	// isUnselected is set if agents do not use the database, which then need not have any commits.
	isUnselected bool

	// These are the answers to the command's own login, to the recorded one, and to one that reaches the database.
	used, recorded, found serverReply
	foundByHook           bool
}

// Symptom is a fault that a command has met although it could read the Goal's database.
type Symptom struct {
	Cause diagnosis.Cause
	// IsAbsentAt reports whether a connection to url does not have the fault.
	IsAbsentAt func(url string) bool
}

type skipDatabaseCheckKey struct{}

// WithoutDatabaseCheck marks a command that is meant to examine another database than the recorded one.
func WithoutDatabaseCheck(ctx context.Context) context.Context {
	return context.WithValue(ctx, skipDatabaseCheckKey{}, true)
}

// IsInServer reports whether agents need PostgreSQL for the Goal, or will once it is unfrozen. m may be nil.
func IsInServer(g *side.Goal, m *manifest.Manifest) bool {
	selected := fence.ReadSelector(g.Place).Selection
	if selected != nil {
		return selected.TenantID != ""
	}
	store := side.LocateInServer(g, m)
	return store.Identity != "" && dependsOnServer(g, m, store)
}

// CheckDatabase finds out whether a finding in PostgreSQL is due to this shell. The Goal may be there, have left it,
// or be moving into it. It returns the zero value for any other Goal. m may be nil.
func CheckDatabase(ctx context.Context, g *side.Goal, m *manifest.Manifest, symptom Symptom) DatabaseCheck {
	store := side.LocateInServer(g, m)
	switch {
	case store.Tenant == "", store.Tenant == storename.ServiceTenant:
		return DatabaseCheck{}
	case ctx.Value(skipDatabaseCheckKey{}) != nil, ctx.Err() != nil:
		return DatabaseCheck{}
	case !IsInServer(g, m):
		return checkUnselectedServer(ctx, g, m, store, symptom)
	}
	d := DatabaseCheck{g: g, store: store}
	d.examine(ctx, readServer(ctx, g, g.Live(store, side.AccessReadOnly)), symptom)
	return d
}

// examine compares what the command's own login has found with what this host's records lead to.
func (d *DatabaseCheck) examine(ctx context.Context, used serverReply, symptom Symptom) {
	g := d.g
	host, err := g.Folder.LoadHost()
	if err != nil || used.url == "" {
		return
	}
	d.recordedURL = host.Postgres
	d.used = used
	d.recorded = used
	d.finding = used.fault()
	known := cmp.Or(host.Postgres, plain.CurrentUser().Server(""))
	if g.Server != "" && known != "" && pgurl.Effective(g.Server) != pgurl.Effective(known) {
		d.inputs.url = g.Server
	}
	if used.hasStore() {
		d.compareWithRecorded(ctx, symptom)
	} else {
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
		if d.askWithSavedLogins(ctx, plain.User{Home: home}) {
			if home != plain.CurrentUser().Home {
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
	url := LoginAtOldAddress(d.recordedURL, d.g.Server)
	if url == d.used.url { // the two differ only in their protection
		return
	}
	login.SetSource(url, login.Recorded)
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
func (d *DatabaseCheck) askWithSavedLogins(ctx context.Context, user plain.User) (isFound bool) {
	hooks := user.Server(d.recordedURL)
	isOwnHome := user == plain.CurrentUser()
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
	reply.now, reply.err = d.g.Stores.Glance(ctx, refAt(d.g, d.store.Tenant, url))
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
	case d.MovedTo != "" && d.MovedTo == plain.CurrentUser().Server(""):
		d.Err = &login.ShellError{
			Cause:  d.finding.What + "; the Goal's database answers at the hook's address",
			Remedy: AdviseRecordingAddress(d.MovedTo),
		}
	case d.inputs.url != "" && !isConfirmed && !wasRecordedRead:
		d.reportInputs()
	}
}

// readOnlyOption matches default_transaction_read_only, in which PostgreSQL also takes capitals and dashes.
var readOnlyOption = regexp.MustCompile(`(?i)read[_-]only`)

// compareWithRecorded examines a command that has read a database with the Goal's identity. That may be a copy, and the
// role or its settings may hide the Goal or keep it from being written.
func (d *DatabaseCheck) compareWithRecorded(ctx context.Context, symptom Symptom) {
	d.finding = symptom.Cause
	changing := pgurl.VariablesThatChange(d.used.url, d.recordedURL)
	setsReadOnly := slices.Contains(changing, "PGOPTIONS") && readOnlyOption.MatchString(os.Getenv("PGOPTIONS"))
	if symptom.Cause.Condition == diagnosis.ReadOnly && !d.used.now.Standby && setsReadOnly {
		d.inputs = shellInputs{variables: []string{"PGOPTIONS"}}
		d.reportInputs()
		return
	}
	isAtRecorded := pgurl.SameProject(pgurl.Effective(d.used.url), d.recordedURL)
	seesCommits := d.used.now.End.Cursor > 0
	if d.inputs.url == "" || isAtRecorded && seesCommits && symptom.IsAbsentAt == nil {
		return
	}
	// A copy of the runtime root is meant to run beside the original, on a copy of the database.
	if _, isCopied, _ := d.g.Folder.Root(); isCopied || WasDetached(d.g) {
		return
	}
	d.findDatabase(ctx)
	hasCommits := d.found.now.End.Cursor > 0
	if d.found.url == "" || !hasCommits && !d.isUnselected {
		d.MovedTo = ""
		return
	}
	isSame, err := IsSameDatabase(ctx, d.g, d.store.Tenant, d.used.url, d.found.url)
	switch {
	case err == nil && !isSame:
		d.finding = diagnosis.Cause{What: "a copy of the Goal's database answers there"}
	case d.used.now.Standby && !d.found.now.Standby:
		d.finding = diagnosis.Standby
	case !seesCommits && hasCommits:
		d.finding = diagnosis.Cause{What: "its role sees none of the Goal's commits"}
	case symptom.IsAbsentAt == nil || !symptom.IsAbsentAt(d.found.url):
		return
	}
	d.inputs = shellInputs{url: d.inputs.url}
	d.reportInputs()
}

// refuseLoss returns an error unless the server may be given up as far as this look has shown. An input that kept the
// recorded login from being tried must be corrected first.
func (d *DatabaseCheck) refuseLoss() error {
	wasPasswordWithheld := d.inputs.url != "" && d.recorded.cause.IsWrongPassword() &&
		pgurl.WithoutPasswordOf(d.recordedURL, d.g.Server, "") != d.recordedURL
	isRecordedTried := len(d.inputs.variables) == 0 && d.inputs.owner == "" && !wasPasswordWithheld &&
		!d.failsAddedProtection()
	switch {
	case d.MovedTo != "":
		return hold.Refuse(hold.KindUnreachable, unreadable, "%s; the Goal's database answers at %s",
			d.finding.What, d.MovedTo).WithRemedy(AdviseRecordingAddress(d.MovedTo))
	case isRecordedTried && !d.found.hasStore() && d.recorded.signOfLoss().What != "":
		return nil
	case d.Err == nil:
		d.reportInputs()
	}
	if d.failsAddedProtection() && !d.found.hasStore() {
		d.Err.Remedy += "; only without " + login.NameSetting(d.inputs.url) + " can the server be given up"
	}
	return hold.Unreachable(unreadable, d.Err.Cause, d.Err).WithRemedy(d.Err.Remedy)
}

// serverReply is what one login has found.
type serverReply struct {
	url      string
	expected authority.Identity
	now      authority.Glance
	err      error
	cause    diagnosis.Cause
}

func readServer(ctx context.Context, g *side.Goal, ref side.Ref) serverReply {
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
