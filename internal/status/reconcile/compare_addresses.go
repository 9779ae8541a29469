package reconcile

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
)

// sameness says whether another URL reaches the database that the command has read.
type sameness int

const (
	notCompared sameness = iota // the URL does not lead to the Goal from here
	isSameOne
	isOtherCopy
)

// compareAddresses examines a command that has read a database with the Goal's identity, which a copy has too. It opens
// no connection if all URLs take the same route.
func (d *DatabaseCheck) compareAddresses(ctx context.Context) {
	if d.used.now.Standby {
		d.Finding = StandbyDatabase
	}
	own := pgurl.Effective(d.used.url)
	mayHideCommits := d.used.now.End.Cursor == 0
	asksRecord := d.inputs.url != "" && (mayHideCommits || !pgurl.SameRoute(own, d.recordedURL))
	isRedirected := d.inputs.url == "" && d.recordedURL != "" && !pgurl.SameProject(own, d.recordedURL)
	asksHook := d.hookURL != "" && !pgurl.SameRoute(own, d.hookURL)
	if d.hookURL != "" && !asksHook {
		d.hook = isSameOne
		d.hookCursor = d.used.now.End.Cursor
	}
	if (!asksRecord && !asksHook && !isRedirected) || d.isRootACopy() {
		return
	}
	recorded := isSameOne
	switch {
	case asksRecord:
		recorded = d.compareWithRecord(ctx)
	case isRedirected:
		recorded = d.compareWithoutVariables(ctx)
	case hook.HasFallenBack(d.g.Stores, d.used.url):
		recorded = d.compareWithRecordAsAgents(ctx)
	}
	switch {
	case recorded != notCompared && (d.isUnselected || pgurl.SameRoute(d.hookURL, d.recordedURL)):
		d.hook = recorded
	case asksHook, d.hookURL != "" && mayHideCommits:
		d.hook = d.compareWithHook(ctx)
	}
	d.judgeAddresses(recorded)
}

// isRootACopy reports whether the runtime root is a copy, detached or not, which should run on a copy of the database.
func (d *DatabaseCheck) isRootACopy() bool {
	_, isCopied, _ := d.g.Folder.Root() // status reports an unreadable record
	return isCopied || records.WasDetached(d.g.Folder)
}

func (d *DatabaseCheck) compareWithRecord(ctx context.Context) sameness {
	if d.recordedURL == "" {
		return notCompared
	}
	d.askRecordedAddress(ctx)
	if d.recorded.cause.IsWrongPassword() && hasOwnPassword(d.recordedURL) { // it has hidden ~/.pgpass
		saved := pgurl.WithSavedPassword(d.recordedLogin.URL, hook.CurrentUser().Home)
		if saved != "" && saved != d.recorded.url {
			d.recorded = d.readAt(ctx, saved)
		}
	}
	if d.recorded.cause.Condition.RefusesClient() && d.hookURL != "" {
		d.askRecordedAddressAsHook(ctx)
	}
	if d.recorded.hasStore() {
		d.found = d.recorded
	}
	return d.compareWithReply(ctx, d.recorded)
}

// askRecordedAddressAsHook lets the hook's login find out whether a standby has taken the primary's place there.
func (d *DatabaseCheck) askRecordedAddressAsHook(ctx context.Context) {
	hook := FindLoginOfHookAt(d.recordedURL)
	if hook == "" {
		return
	}
	if reply := d.readAt(ctx, hook); reply.now.Standby {
		d.recorded = reply
	}
}

// compareWithRecordAsAgents is for a command that has read at the hook's address, because the recorded one refuses its
// login. The hook's role may still have a password there.
func (d *DatabaseCheck) compareWithRecordAsAgents(ctx context.Context) sameness {
	_, url := pgurl.Strengthen(pgurl.WithRoleOf(d.recordedURL, d.hookURL), d.hookURL)
	if url = LoginOfHook(url); url == "" {
		return notCompared
	}
	reply := d.readAt(ctx, url)
	recorded := d.compareWithReply(ctx, reply)
	if recorded == isOtherCopy {
		d.recorded = reply
	}
	return recorded
}

// compareWithoutVariables is for a recorded URL that a variable such as PGPORT has led elsewhere.
func (d *DatabaseCheck) compareWithoutVariables(ctx context.Context) sameness {
	d.inputs.variables = pgurl.VariablesThatChange(d.used.url, d.recordedURL)
	url := pgurl.WithSavedPassword(d.recordedURL, hook.CurrentUser().Home)
	if url == "" {
		return notCompared
	}
	d.recorded = d.readAt(ctx, url)
	return d.compareWithReply(ctx, d.recorded)
}

func (d *DatabaseCheck) compareWithHook(ctx context.Context) sameness {
	if d.isSilent(d.hookURL) {
		return notCompared
	}
	url := LoginOfHook(d.hookURL)
	if url == "" {
		return d.compareWith(ctx, databaseOf(hook.CurrentUser().Locate(ctx, d.recordedURL, d.store.Tenant)))
	}
	reply := d.readAt(ctx, url)
	d.hookCursor = reply.now.End.Cursor
	if reply.hasStore() && !d.found.hasStore() {
		d.found = reply
		d.foundByHook = true
	}
	return d.compareWithReply(ctx, reply)
}

// LoginOfHook returns the URL with which this process connects as the hook does, or "" if its variables are in the way.
func LoginOfHook(url string) string {
	if len(pgurl.VariablesThatChange(url, url)) > 0 {
		return ""
	}
	return pgurl.WithSavedPassword(url, hook.CurrentUser().Home)
}

func (d *DatabaseCheck) compareWithReply(ctx context.Context, reply serverReply) sameness {
	hasGoal := reply.hasStore() && (reply.now.End.Cursor > 0 || d.isUnselected)
	if !hasGoal {
		return notCompared
	}
	other, err := identifyDatabase(ctx, d.g, d.store.Tenant, reply.url)
	if err != nil {
		return notCompared
	}
	return d.compareWith(ctx, other)
}

func (d *DatabaseCheck) compareWith(ctx context.Context, other database) sameness {
	own, err := identifyDatabase(ctx, d.g, d.store.Tenant, d.used.url)
	switch {
	case err != nil, own.place == "", other.place == "", other.identity != d.store.Identity:
		return notCompared
	case own.isSameAs(other):
		return isSameOne
	}
	return isOtherCopy
}

func (d *DatabaseCheck) judgeAddresses(recorded sameness) {
	switch {
	case recorded != notCompared && d.hook != notCompared && recorded != d.hook:
		d.Finding = AgentsElsewhere
		d.Err = &login.ShellError{
			Cause: "the hook's URL and the Goal's recorded URL name two copies of its database" + d.describeEnds(),
			Remedy: "stop the copy that lacks work, and keep its data. If the recorded one remains, " +
				"give its address to `loopx-migrate hook --postgres URL --confirm`; if the hook's does, " +
				d.AdviseRecording(d.hookURL),
		}
	case recorded == isOtherCopy, d.hook == isOtherCopy:
		d.reportURL(CopiedDatabase, diagnosis.Cause{What: "a copy of the Goal's database answers there"})
		d.Err.Remedy = "unless you mean to record a new address (docs/postgresql.md), " + d.Err.Remedy
	case len(d.inputs.variables) > 0 && recorded == notCompared && d.hook == notCompared:
		d.finding = diagnosis.Cause{What: "it is unknown whether it reaches the agents' database or a copy"}
		d.Finding = Unconfirmed
		d.Warning = d.describeInputs()
	case d.inputs.url == "":
	case d.used.now.Standby && d.found.hasStore() && !d.found.now.Standby:
		d.reportURL(StandbyDatabase, diagnosis.Standby)
	case d.used.now.End.Cursor == 0 && d.found.now.End.Cursor > 0:
		d.reportURL(WrongShell, diagnosis.Cause{What: "its role sees none of the Goal's commits"})
	case !d.used.now.Standby && !pgurl.SameAddress(pgurl.Effective(d.used.url), d.recordedURL):
		d.judgeRecordedAddress()
	}
}

// describeEnds helps to choose between the hook's copy and the recorded one.
func (d *DatabaseCheck) describeEnds() string {
	if d.hookCursor == 0 { // the hook's own process reports none
		return ""
	}
	return ", which end at cursors " + d.hookCursor.String() + " and " + d.recorded.now.End.Cursor.String()
}

func (d *DatabaseCheck) reportURL(finding DatabaseFinding, cause diagnosis.Cause) {
	d.finding = cause
	if d.inputs.url != "" {
		d.inputs = shellInputs{url: d.inputs.url}
	}
	d.reportInputs()
	d.Finding = finding
}

// judgeRecordedAddress warns if the primary was not found there. An operator may have another route to it.
func (d *DatabaseCheck) judgeRecordedAddress() {
	address := " the address that this host uses when no URL is given. If it has moved, " +
		AdviseRecordingAddress(pgurl.Conceal(d.g.Server))
	switch reply := d.recorded; {
	case errors.Is(reply.err, ErrLate):
		d.Finding = Unconfirmed
		d.Warning = "the database did not answer within a second at" + address
	case reply.cause.Condition.Gone(), reply.err == nil && !reply.hasStore():
		d.Finding = AddressOutdated
		d.Warning = "the database is not at" + address
	case reply.now.Standby:
		d.Finding = AddressOutdated
		d.Warning = "the database has only a standby at" + address + "; but " + diagnosis.AwaitFailover
	case reply.err != nil && d.hook == notCompared:
		d.Finding = Unconfirmed
		d.Warning = "it is unknown whether " + login.NameSource(d.g.Server) +
			" names the agents' database or a copy: " + reply.fault().What
		if reply.cause.IsWrongPassword() {
			d.Warning += ". To have them compared, put that password into a password file"
		}
	}
}

// SuggestsNewAddress reports whether the Warning says that the database may have moved. Any other only says that this
// shell cannot ask the recorded address.
func (d DatabaseCheck) SuggestsNewAddress() bool {
	return d.Finding == AddressOutdated || errors.Is(d.recorded.err, ErrLate)
}

// MayBeCopy reports whether the command has read a database that could not be compared with the recorded one.
func (d DatabaseCheck) MayBeCopy() bool {
	return d.Finding == Unconfirmed || d.Finding == AddressOutdated
}

// IsAtStandby reports whether the command has read a standby at the recorded address, and asked no other host.
func (d DatabaseCheck) IsAtStandby() bool {
	isOnlyHost := d.used.now.Standby && d.used.now.NoPrimary == nil
	return isOnlyHost && pgurl.SameAddress(pgurl.Effective(d.used.url), d.recordedURL)
}

// HasStandbyAtRecordedAddress reports whether a command with another URL has found a standby at the recorded one.
func (d DatabaseCheck) HasStandbyAtRecordedAddress() bool { return d.recorded.now.Standby }

// SharesDatabaseWithHook reports whether the hook is known to reach the database that the command has read.
func (d DatabaseCheck) SharesDatabaseWithHook() bool { return d.hook == isSameOne }
