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

// SecondLook is the result of [TakeSecondLook]. The zero value means that the command's finding stands.
type SecondLook struct {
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

type skipSecondLookKey struct{}

// WithoutSecondLook marks a command that is meant to examine another database than the recorded one.
func WithoutSecondLook(ctx context.Context) context.Context {
	return context.WithValue(ctx, skipSecondLookKey{}, true)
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

// TakeSecondLook finds out whether a finding in PostgreSQL is due to this shell. The Goal may be there, have left it,
// or be moving into it. It returns the zero value for any other Goal. m may be nil.
func TakeSecondLook(ctx context.Context, g *side.Goal, m *manifest.Manifest, symptom Symptom) SecondLook {
	store := side.LocateInServer(g, m)
	switch {
	case store.Tenant == "", store.Tenant == storename.ServiceTenant:
		return SecondLook{}
	case ctx.Value(skipSecondLookKey{}) != nil, ctx.Err() != nil:
		return SecondLook{}
	case !IsInServer(g, m):
		return lookAtUnselectedServer(ctx, g, m, store, symptom)
	}
	l := SecondLook{g: g, store: store}
	l.examine(ctx, readServer(ctx, g, g.Live(store, side.AccessReadOnly)), symptom)
	return l
}

// examine compares what the command's own login has found with what this host's records lead to.
func (l *SecondLook) examine(ctx context.Context, used serverReply, symptom Symptom) {
	g := l.g
	host, err := g.Folder.LoadHost()
	if err != nil || used.url == "" {
		return
	}
	l.recordedURL = host.Postgres
	l.used = used
	l.recorded = used
	l.finding = used.fault()
	known := cmp.Or(host.Postgres, plain.CurrentUser().Server(""))
	if g.Server != "" && known != "" && pgurl.Effective(g.Server) != pgurl.Effective(known) {
		l.inputs.url = g.Server
	}
	if used.hasStore() {
		l.compareWithRecorded(ctx, symptom)
	} else {
		l.findDatabase(ctx)
		l.judgeFailure()
	}
	if l.inputs.url != "" && !pgurl.SameAddress(pgurl.Effective(g.Server), known) {
		l.Origin = "this command used " + login.NameSource(g.Server) + ", which is not the Goal's recorded address"
	}
}

// findDatabase tries the recorded login, and then those that need nothing from this shell.
func (l *SecondLook) findDatabase(ctx context.Context) {
	if l.inputs.url != "" && l.recordedURL != "" {
		l.askRecordedAddress(ctx)
		if l.recorded.hasStore() {
			l.found = l.recorded
			l.inputs.variables = listRelevantVariables(l.used, l.recordedURL)
			return
		}
	}
	l.inputs.variables = listRelevantVariables(l.used, l.recordedURL)
	for _, name := range listRelevantVariables(l.recorded, l.recordedURL) {
		if !slices.Contains(l.inputs.variables, name) {
			l.inputs.variables = append(l.inputs.variables, name)
		}
	}
	if l.recorded.isGone() && len(l.inputs.variables) == 0 {
		l.MovedTo = FindAtKnownAddress(ctx, l.g, l.store, l.listSilentURLs()...)
		return
	}
	for _, home := range listHomes(l.g) {
		if l.askWithSavedLogins(ctx, plain.User{Home: home}) {
			if home != plain.CurrentUser().Home {
				l.inputs.home = home
			}
			return
		}
	}
	if l.recorded.cause.Condition.RefusesClient() && l.recordedURL != "" {
		l.MovedTo = FindAtKnownAddress(ctx, l.g, l.store, l.listSilentURLs()...)
		l.inputs.owner = findOtherOwner(l.g)
	}
}

func (l *SecondLook) askRecordedAddress(ctx context.Context) {
	url := LoginAtOldAddress(l.recordedURL, l.g.Server)
	if url == l.used.url { // the two differ only in their protection
		return
	}
	login.SetSource(url, login.Recorded)
	isSameAddress := pgurl.SameAddress(pgurl.Effective(l.used.url), l.recordedURL)
	err := AskBriefly(ctx, url, func(ctx context.Context) error {
		l.recorded = l.readAt(ctx, url)
		return l.recorded.err
	})
	l.recorded.err = err
	l.recorded.cause = diagnosis.Of(err)
	if isSameAddress && l.used.isGone() && explainsRefusal(l.used.signOfLoss(), l.recorded.cause) {
		l.recorded = l.used
	}
}

// askWithSavedLogins tries the recorded URL and the hook's, with a home folder's passwords only.
func (l *SecondLook) askWithSavedLogins(ctx context.Context, user plain.User) (isFound bool) {
	hooks := user.Server(l.recordedURL)
	isOwnHome := user == plain.CurrentUser()
	// Another home's hook may serve quite other Goals.
	hasHook := user.Consented() && hooks != "" && (isOwnHome || pgurl.SameAddress(hooks, l.recordedURL))
	var urls []string
	if l.recorded.cause.IsWrongPassword() && (!isOwnHome || hasOwnPassword(l.recordedURL)) {
		urls = append(urls, l.recordedURL)
	}
	if hasHook && !slices.Contains(urls, hooks) && !l.isSilent(hooks) {
		urls = append(urls, hooks)
	}
	for _, url := range urls {
		if saved := pgurl.WithSavedPassword(url, user.Home); saved != "" {
			if reply := l.readAt(ctx, saved); reply.hasStore() {
				l.found = reply
				l.foundByHook = hasHook && url == hooks
				return true
			}
		}
	}
	if !hasHook || len(pgurl.VariablesThatChange(hooks, hooks)) == 0 {
		return false
	}
	if identity := user.Locate(ctx, l.recordedURL, l.store.Tenant).Identity; identity == l.store.Identity {
		l.found = serverReply{expected: identity, now: authority.Glance{Identity: identity}}
		l.foundByHook = true
	}
	return l.foundByHook
}

func (l *SecondLook) readAt(ctx context.Context, url string) serverReply {
	reply := serverReply{url: url, expected: l.store.Identity}
	// Without an expected identity, the stores do not fall back to another login.
	reply.now, reply.err = l.g.Stores.Glance(ctx, refAt(l.g, l.store.Tenant, url))
	reply.cause = diagnosis.Of(reply.err)
	return reply
}

func (l *SecondLook) listSilentURLs() (urls []string) {
	for _, reply := range []serverReply{l.used, l.recorded} {
		if c := reply.cause.Condition; c == diagnosis.NoAnswer || c == diagnosis.Slow {
			urls = append(urls, reply.url)
		}
	}
	return urls
}

func (l *SecondLook) isSilent(url string) bool {
	return slices.ContainsFunc(l.listSilentURLs(), func(silent string) bool {
		return pgurl.SameAddress(pgurl.Effective(silent), url)
	})
}

// judgeFailure decides whether the shell is why the command has not found the Goal's database.
func (l *SecondLook) judgeFailure() {
	// An answer from the recorded address counts, whichever role has got it.
	isAtRecorded := pgurl.SameProject(pgurl.Effective(l.used.url), l.recordedURL)
	isConfirmed := isAtRecorded && !l.used.cause.Condition.RefusesClient()
	wasRecordedRead := l.recorded.isGone() || l.recorded.err == nil || l.recordedURL == ""
	switch {
	case l.found.hasStore(), len(l.inputs.variables) > 0, l.inputs.owner != "":
		l.blameShell()
	case l.MovedTo != "" && l.MovedTo == plain.CurrentUser().Server(""):
		l.Err = &login.ShellError{
			Cause:  l.finding.What + "; the Goal's database answers at the hook's address",
			Remedy: AdviseRecordingAddress(l.MovedTo),
		}
	case l.inputs.url != "" && !isConfirmed && !wasRecordedRead:
		l.blameShell()
	}
}

// readOnlyOption matches default_transaction_read_only, in which PostgreSQL also takes capitals and dashes.
var readOnlyOption = regexp.MustCompile(`(?i)read[_-]only`)

// compareWithRecorded examines a command that has read a database with the Goal's identity. That may be a copy, and the
// role or its settings may hide the Goal or keep it from being written.
func (l *SecondLook) compareWithRecorded(ctx context.Context, symptom Symptom) {
	l.finding = symptom.Cause
	changing := pgurl.VariablesThatChange(l.used.url, l.recordedURL)
	setsReadOnly := slices.Contains(changing, "PGOPTIONS") && readOnlyOption.MatchString(os.Getenv("PGOPTIONS"))
	if symptom.Cause.Condition == diagnosis.ReadOnly && !l.used.now.Standby && setsReadOnly {
		l.inputs = shellInputs{variables: []string{"PGOPTIONS"}}
		l.blameShell()
		return
	}
	isAtRecorded := pgurl.SameProject(pgurl.Effective(l.used.url), l.recordedURL)
	seesCommits := l.used.now.End.Cursor > 0
	if l.inputs.url == "" || isAtRecorded && seesCommits && symptom.IsAbsentAt == nil {
		return
	}
	// A copy of the runtime root is meant to run beside the original, on a copy of the database.
	if _, isCopied, _ := l.g.Folder.Root(); isCopied || WasDetached(l.g) {
		return
	}
	l.findDatabase(ctx)
	hasCommits := l.found.now.End.Cursor > 0
	if l.found.url == "" || !hasCommits && !l.isUnselected {
		l.MovedTo = ""
		return
	}
	isSame, err := IsSameDatabase(ctx, l.g, l.store.Tenant, l.used.url, l.found.url)
	switch {
	case err == nil && !isSame:
		l.finding = diagnosis.Cause{What: "a copy of the Goal's database answers there"}
	case l.used.now.Standby && !l.found.now.Standby:
		l.finding = diagnosis.Standby
	case !seesCommits && hasCommits:
		l.finding = diagnosis.Cause{What: "its role sees none of the Goal's commits"}
	case symptom.IsAbsentAt == nil || !symptom.IsAbsentAt(l.found.url):
		return
	}
	l.inputs = shellInputs{url: l.inputs.url}
	l.blameShell()
}

// refuseLoss returns an error unless the server may be given up as far as this look has shown. An input that kept the
// recorded login from being tried must be corrected first.
func (l *SecondLook) refuseLoss() error {
	wasPasswordWithheld := l.inputs.url != "" && l.recorded.cause.IsWrongPassword() &&
		pgurl.WithoutPasswordOf(l.recordedURL, l.g.Server, "") != l.recordedURL
	isRecordedTried := len(l.inputs.variables) == 0 && l.inputs.owner == "" && !wasPasswordWithheld &&
		!l.failsAddedProtection()
	switch {
	case l.MovedTo != "":
		return hold.Refuse(hold.KindUnreachable, unreadable, "%s; the Goal's database answers at %s",
			l.finding.What, l.MovedTo).WithRemedy(AdviseRecordingAddress(l.MovedTo))
	case isRecordedTried && !l.found.hasStore() && l.recorded.signOfLoss().What != "":
		return nil
	case l.Err == nil:
		l.blameShell()
	}
	if l.failsAddedProtection() && !l.found.hasStore() {
		l.Err.Remedy += "; only without " + login.NameSetting(l.inputs.url) + " can the server be given up"
	}
	return hold.Unreachable(unreadable, l.Err.Cause, l.Err).WithRemedy(l.Err.Remedy)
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
