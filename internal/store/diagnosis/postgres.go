package diagnosis

import (
	"context"
	"errors"
	"io/fs"
	"regexp"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/postgres/deadline"
)

// Condition is the state of a PostgreSQL server that an error indicates. It is empty for other errors.
type Condition string

// The conditions of a server.
const (
	NoAnswer   Condition = "no_answer"   // no connection, or no answer within the connection timeout
	NoDatabase Condition = "no_database" // the server, or the provider's pooler, has no such database
	NoSchema   Condition = "no_schema"   // the database lacks LoopX's tables
	Suspended  Condition = "suspended"   // the provider has switched the database off
	Closed     Condition = "closed"      // the server is starting, stopping or waking, or accepts no connections for now
	Slow       Condition = "slow"        // the caller's own limit ended the wait, so the server's state is unknown
	Busy       Condition = "busy"        // too many connections, or a lock
	Login      Condition = "login"       // the role, its password or its privileges are refused
	TLS        Condition = "tls"         // client and server disagree on encryption or certificates
	ReadOnly   Condition = "read_only"   // a standby, a full disk or a setting refuses writes
	Cancelled  Condition = "cancelled"   // one of the server's own timeouts ended the statement or session
	Corrupt    Condition = "corrupt"     // the server finds its own data damaged, or one of LoopX's tables was dropped
)

// Gone reports whether the Goal's database may be permanently lost. It is false if the server responds in a way
// that waiting or a corrected setting could resolve.
func (c Condition) Gone() bool {
	return c == NoAnswer || c == NoDatabase || c == NoSchema || c == Suspended
}

// RefusesClient reports whether the login or the TLS handshake failed. A client cannot tell a wrong setting from a
// database that was deleted with its role, or whose address now belongs to another server.
func (c Condition) RefusesClient() bool { return c == Login || c == TLS }

// ReachServer is the remedy for a server that does not answer, if its cause has no other.
const ReachServer = "make PostgreSQL reachable: check the server, and the host and port in its URL"

// AwaitFailover is the first remedy for a standby. Choosing the primary is the job of the cluster's manager.
const AwaitFailover = "if a failover is under way, wait until it has finished"

// RestoreStandby is the remedy for a commit that waits for a synchronous standby, and for whatever waits behind it.
const RestoreStandby = "get the synchronous standby to answer, and leave any session alone that pg_stat_activity " +
	"shows waiting for SyncRep"

// CheckStandby is the remedy for a lock whose holder may be such a commit. PostgreSQL hides what another role does.
const CheckStandby = "read pg_stat_activity as a superuser or with pg_read_all_stats. " +
	"If a session waits for SyncRep, leave it alone and get the synchronous standby to answer; " +
	"otherwise have the named session commit or roll back"

// AdviseOnStandby returns the remedy for a wait with MayAwaitStandby.
func AdviseOnStandby(waited *deadline.Error) string {
	if waited.AwaitsStandby {
		return RestoreStandby
	}
	return CheckStandby
}

// RecoverDatabase is the remedy that keeps a damaged Goal in its server.
const RecoverDatabase = "put PostgreSQL back as it was, from a dump or another backup of the server"

// RebuildIndexes is the first remedy for an unreadable page or file. PostgreSQL does not say whether that belongs to a
// table or only to an index.
const RebuildIndexes = "try `REINDEX SCHEMA loopx_control_plane` as the tables' owner, in case only an index is damaged"

// The causes that other packages name or look for.
var (
	Standby = Cause{
		What: "the URL leads to a standby of PostgreSQL, which takes no writes and may lag behind",
		Remedy: AwaitFailover + "; otherwise use a URL that always leads to the primary, such as the cluster's " +
			"writer endpoint, or a list of all its hosts without target_session_attrs",
		Condition: ReadOnly,
	}
	WrongPassword = Cause{
		What:      "PostgreSQL's " + passwordFault,
		Remedy:    "correct the password in LOOPX_MIGRATE_POSTGRES, PGPASSWORD or ~/.pgpass",
		Condition: Login,
		refusal:   badPassword,
	}
	Starting = Cause{
		What:      "PostgreSQL is starting, stopping or recovering",
		Remedy:    "wait until PostgreSQL accepts connections",
		Condition: Closed,
	}
	Empty = Cause{
		What:      "this PostgreSQL database has no LoopX tables",
		Remedy:    "check the database's name in the URL; loopx-migrate pg install --store-format v1 --confirm prepares a new one",
		Condition: NoSchema,
	}
	BadCertificate = Cause{
		What:      "PostgreSQL's certificate could not be verified",
		Remedy:    "check the host name in the URL, and name the provider's CA file with sslrootcert",
		Condition: TLS,
	}
	NoTLS = Cause{
		What:      "PostgreSQL does not offer TLS, which the connection requires",
		Remedy:    "turn ssl on in the server, or check the host, port and sslmode in the URL",
		Condition: TLS,
	}
	Unprotected = Cause{
		What:      "PostgreSQL does not meet channel_binding, require_auth or sslcertmode",
		Remedy:    "check the host and port in the URL; a pooler may not support what the server does",
		Condition: TLS,
	}
	TLSFailed = Cause{
		What:      "the TLS handshake with PostgreSQL failed",
		Remedy:    "check sslcert, sslkey and sslnegotiation",
		Condition: TLS,
	}
	NoRoute = Cause{
		What:      "PostgreSQL is unreachable: this host has no route to it",
		Remedy:    "check the network; if the server has only an IPv6 address, use the URL of the provider's pooler",
		Condition: NoAnswer,
	}
	ServerDiskFull = Cause{
		What:      "PostgreSQL's disk is full",
		Remedy:    "free some space on the server, or raise the storage limit of the provider's plan",
		Condition: ReadOnly,
	}
	NoAddress = Cause{
		What: "the address of the Goal's PostgreSQL server is unknown, because this host has no record of it",
		Remedy: "put its URL into LOOPX_MIGRATE_POSTGRES, or give it with --postgres. " +
			"To record it for agents, status and backups, run `loopx-migrate hook --postgres URL --confirm`",
	}
)

const (
	passwordFault   = "password is missing or wrong, or the role has expired or does not exist"
	roleNotAdmitted = "PostgreSQL does not let " + unnamedRole + " log in"
	unnamedRole     = "this role" // ForLogin replaces it
)

// loginRefusal tells apart the causes with the condition Login that need different handling.
type loginRefusal int

const (
	badPassword loginRefusal = iota + 1
	badRole
	notOperator
)

// NotOperator returns the cause for a login that lacks an operator's privileges. login is a noun phrase.
func NotOperator(login, remedy string) Cause {
	return Cause{
		What:      login + " is not an operator in this database",
		Remedy:    remedy,
		Condition: Login,
		refusal:   notOperator,
	}
}

// IsNotOperator reports whether c is a result of NotOperator.
func (c Cause) IsNotOperator() bool { return c.refusal == notOperator }

// IsWrongPassword reports whether c is WrongPassword, for whichever login.
func (c Cause) IsWrongPassword() bool { return c.refusal == badPassword }

// ForLogin names a refused login in its cause. login is a noun phrase. Other causes are returned unchanged.
func (c Cause) ForLogin(login string) Cause {
	switch {
	case c.IsWrongPassword():
		c.What = "PostgreSQL refuses " + login + ": its " + passwordFault
	case c.refusal == badRole, c.Condition == TLS:
		c.What = strings.Replace(c.What, unnamedRole, login, 1)
	}
	return c
}

var (
	noDatabase = Cause{
		What:      "PostgreSQL has no such database",
		Remedy:    "check the database's name in the server's URL",
		Condition: NoDatabase,
	}
	tooManyConnections = Cause{
		What:      "PostgreSQL has too many connections",
		Remedy:    "close some, raise the limit of the server or the role, or use the URL of a pooler",
		Condition: Busy,
	}
)

// causesBySQLState maps the SQLSTATE codes that operators commonly meet to their causes.
var causesBySQLState = map[string]Cause{
	"25006": {
		What: "PostgreSQL is read-only",
		Remedy: "wait for any failover, and use a URL that always leads to the primary. " +
			"If its default_transaction_read_only is on, as providers set it when storage is full, " +
			"add the parameter options=-c%20default_transaction_read_only%3Doff to the URL",
		Condition: ReadOnly,
	},
	"25P03": {
		What:      "PostgreSQL ended an idle transaction",
		Remedy:    "retry; if it recurs, raise idle_in_transaction_session_timeout for this role",
		Condition: Cancelled,
	},
	"25P04": {
		What:      "PostgreSQL ended the transaction at its transaction_timeout",
		Remedy:    "raise transaction_timeout for this role",
		Condition: Cancelled,
	},
	"28000": {
		What:      roleNotAdmitted,
		Remedy:    "check that the role exists, has LOGIN, and is allowed by pg_hba.conf",
		Condition: Login,
		refusal:   badRole,
	},
	"28P01": WrongPassword,
	"3D000": noDatabase,
	"42501": {
		What: "PostgreSQL denies this role a privilege",
		Remedy: "as the owner of the database and its tables, run loopx-migrate pg install --confirm with " +
			"--operator-role for a role that migrates, or --runtime-role for one of agents",
		Condition: Login,
	},
	"428C9": {
		What:   "a generated column was added to LoopX's tables, and the installed functions cannot fill it",
		Remedy: "as the owner of the tables, run loopx-migrate pg install --confirm",
	},
	"53100": ServerDiskFull,
	"53300": tooManyConnections,
	"55000": {
		What:      "PostgreSQL accepts no connections to this database",
		Remedy:    "set ALLOW_CONNECTIONS for the database",
		Condition: Closed,
	},
	"55P03": {
		What:      "another session of PostgreSQL holds a lock",
		Remedy:    "end the session that pg_stat_activity lists as idle in transaction",
		Condition: Busy,
	},
	"57014": {
		What:      "PostgreSQL cancelled the statement",
		Remedy:    "end any idle transaction that blocks it, or raise statement_timeout for this role",
		Condition: Cancelled,
	},
	"57P01": {What: "PostgreSQL ended the session", Remedy: "make PostgreSQL reachable", Condition: Closed},
	"57P02": Starting,
	"57P03": Starting,
	"P0001": {
		What:   "a trigger or rule that is neither LoopX's nor this program's raised an error",
		Remedy: "find it in the server's log, and disable it until the command has ended",
	},
	"57P05": {
		What:      "PostgreSQL ended the session at its idle_session_timeout",
		Remedy:    "retry, or raise idle_session_timeout for this role",
		Condition: Cancelled,
	},
}

// causesByMessage recognizes errors by their text, because poolers and hosting providers report nearly everything
// as 08P01 or XX000. The first match wins, because a pooler may quote the server's message.
var causesByMessage = []struct {
	phrases []string
	cause   Cause
}{
	{[]string{"authentication failed", "wrong password", "empty password returned by client"}, WrongPassword},
	{[]string{"login rejected", "no such user"}, Cause{
		What:      roleNotAdmitted,
		Remedy:    "check that the role exists, has LOGIN, and is allowed by the pooler's auth_hba_file and its list of users",
		Condition: Login,
		refusal:   badRole,
	}},
	{[]string{"no such database", `" does not exist`}, noDatabase},
	{[]string{"tenant or user not found", "tenant/user"}, Cause{
		What:      "the provider's pooler knows no such project or role",
		Remedy:    "resume the project if it is paused, and compare host and role with the provider's connection string",
		Condition: NoDatabase,
	}},
	{[]string{"enoidentifier", "no tenant identifier"}, Cause{
		What:      "the provider's pooler needs the project's name",
		Remedy:    "give the role as ROLE.PROJECT, as in the provider's connection string",
		Condition: NoDatabase,
	}},
	{[]string{"quota", "endpoint has been disabled", "endpoint is disabled"}, Cause{
		What:      "the provider has suspended the database",
		Remedy:    "enable it or raise the plan's quota in the provider's console",
		Condition: Suspended,
	}},
	{[]string{"max client connections", "max clients reached", "no more connections allowed", "too many", "query_wait_timeout"}, tooManyConnections},
	{[]string{"connect to compute node", "starting up"}, Starting},
	{[]string{"ssl required", "ssl connection is required", "connection is insecure"}, tlsRequired},
	{[]string{"login has been failing", "cannot connect to server", "server down"},
		Cause{What: "PostgreSQL is unreachable behind its pooler", Condition: NoAnswer}},
}

var tlsRequired = Cause{
	What:      "PostgreSQL does not admit " + unnamedRole + " from this host without TLS",
	Remedy:    "set sslmode=verify-full or require in the URL; if that is set, check pg_hba.conf",
	Condition: TLS,
}

// OfAnswer returns the cause of a server's error, or the zero value. The result quotes the server's message only for
// corrupt data, where it names a page or an index and no value.
func OfAnswer(sqlState, message string) Cause {
	if damage := diagnoseDamage(sqlState, message); damage.What != "" {
		return damage
	}
	message = strings.ToLower(message)
	switch {
	case sqlState == "28000" && strings.Contains(message, "no encryption"): // the server does not say whether TLS would have helped
		return Cause{
			What:      "PostgreSQL's pg_hba.conf does not admit " + unnamedRole + " from this host, at least not without TLS",
			Remedy:    "add an entry to pg_hba.conf and reload it or, if the server has TLS, set sslmode=require in the URL",
			Condition: TLS,
		}
	case sqlState == "28000" && strings.Contains(message, "connection is insecure"):
		return tlsRequired
	case sqlState == "40001" && strings.Contains(message, "conflict with recovery"):
		return Standby
	case sqlState != "XX000" && !strings.HasPrefix(sqlState, "08"):
		return causesBySQLState[sqlState]
	}
	for _, known := range causesByMessage {
		for _, phrase := range known.phrases {
			if strings.Contains(message, phrase) {
				return known.cause
			}
		}
	}
	return Cause{}
}

// historyTables are read only once LoopX's other tables have been found, so a database that lacks one is not empty.
var historyTables = []string{"authority_commits", "authority_events", "authority_receipts", "authority_checkpoints"}

// relationFile matches the path of a table or an index. A missing library has the same SQLSTATE.
var relationFile = regexp.MustCompile(`(base|pg_tblspc/\d+/\w+)/\d+/\d+`)

func diagnoseDamage(sqlState, message string) Cause {
	const dataCorrupted, indexCorrupted, undefinedTable, undefinedFile = "XX001", "XX002", "42P01", "58P01"
	switch sqlState {
	case dataCorrupted:
		return Cause{
			What:      "PostgreSQL reports corrupt data: " + message,
			Remedy:    RebuildIndexes,
			Condition: Corrupt,
		}
	case undefinedFile:
		if file := relationFile.FindString(message); file != "" {
			return Cause{What: "PostgreSQL has lost its file " + file, Remedy: RebuildIndexes, Condition: Corrupt}
		}
	case indexCorrupted: // the rows are intact, so nothing may be given up for this
		return Cause{
			What:   "PostgreSQL reports a corrupt index: " + message,
			Remedy: "rebuild that index with REINDEX",
		}
	case undefinedTable:
		for _, table := range historyTables {
			if strings.Contains(message, "loopx_control_plane."+table) {
				return Cause{
					What:      "LoopX's table " + table + " is missing from PostgreSQL",
					Remedy:    RecoverDatabase,
					Condition: Corrupt,
				}
			}
		}
	}
	return Cause{}
}

// MayBeIndexDamage reports whether REINDEX may remove the cause.
func (c Cause) MayBeIndexDamage() bool { return c.Remedy == RebuildIndexes }

// diagnosedError is an error whose cause was determined before its details were redacted.
type diagnosedError interface {
	error
	Diagnosis() Cause
}

// Error returns the cause followed by its remedy. Cause implements error for cases in which a successful query
// reveals a problem, such as a standby.
func (c Cause) Error() string {
	if c.Remedy == "" {
		return c.What
	}
	return c.What + "; " + c.Remedy
}

// Diagnosis returns c itself, so that Of finds a Cause that is wrapped in a store's error.
func (c Cause) Diagnosis() Cause { return c }

// ErrStandby is returned instead of any conclusion drawn from a standby's data, because a standby may only be
// lagging.
var ErrStandby = newStandbyError(Standby)

// StandbyError is ErrStandby, or else says why the other hosts of the glance's URL were passed over.
func StandbyError(now authority.Glance) error {
	if cause, is := errors.AsType[Cause](now.NoPrimary); is {
		return newStandbyError(cause)
	}
	return ErrStandby
}

func newStandbyError(cause Cause) error {
	return &authority.Error{Kind: authority.KindPostgreSQL, Verb: "glance", Class: authority.ClassUnavailable,
		Reason: authority.ReasonReadUnavailable, Detail: cause.What, Err: cause}
}

func diagnosePostgres(store *authority.Error) Cause {
	if waited, is := errors.AsType[*deadline.Error](store); is && waited.MayAwaitStandby {
		return Cause{What: waited.Error(), Remedy: AdviseOnStandby(waited), Condition: Busy}
	}
	if found, is := errors.AsType[diagnosedError](store); is && found.Diagnosis().What != "" {
		return found.Diagnosis()
	}
	if said, is := errors.AsType[serverError](store); is {
		return causesBySQLState[said.SQLState()]
	}
	unreadable := store.Reason == authority.ReasonReadUnavailable || store.Reason == authority.ReasonIdentityUnavailable
	failure, ofNetwork := errors.AsType[networkError](store)
	unanswered := ofNetwork && failure.Unanswered()
	broken := unanswered && store.Reason == authority.ReasonTransactionFailed
	if (store.Class != authority.ClassUnavailable || !unreadable) && store.Reason != authority.ReasonConnectionUnavailable && !broken {
		return Cause{}
	}
	const silent, raise = "PostgreSQL did not answer in time", "make PostgreSQL reachable; if it wakes slowly, raise connect_timeout in the URL"
	waited, is := errors.AsType[*deadline.Error](store)
	switch {
	case is && waited.Blockers != "":
		return Cause{What: waited.Error(), Remedy: causesBySQLState["55P03"].Remedy, Condition: Busy}
	case is && waited.Silent:
		return Cause{What: silent, Remedy: raise, Condition: NoAnswer}
	case is, errors.Is(store, context.DeadlineExceeded):
		return Cause{What: silent, Condition: Slow}
	}
	cause := Cause{What: "PostgreSQL is unreachable: " + firstError(store.Err).Error()} // the store has redacted it
	if errors.Is(store, fs.ErrNotExist) && unanswered {
		cause.What = "PostgreSQL is unreachable: no server listens on its socket"
	}
	if unanswered {
		cause.Condition = NoAnswer
	}
	return cause
}

// OfUnrecognized returns an error of PostgreSQL that Of does not recognize, in its own words and without a remedy. It
// returns the zero value for any other error.
func OfUnrecognized(err error) Cause {
	store, is := errors.AsType[*authority.Error](err)
	if !is || store.Kind != authority.KindPostgreSQL || store.Err == nil || errors.Is(err, context.Canceled) {
		return Cause{}
	}
	return Cause{What: "PostgreSQL could not be read: " + firstError(store.Err).Error()} // the store has redacted it
}

// IsOfServer reports whether err is an error of a store in PostgreSQL.
func IsOfServer(err error) bool {
	store, is := errors.AsType[*authority.Error](err)
	return is && store.Kind == authority.KindPostgreSQL
}

type networkError interface {
	error
	Unanswered() bool
}
