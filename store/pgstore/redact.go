package pgstore

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"regexp"
	"strings"
	"sync"
	"syscall"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/internal/deadline"
	"github.com/loopx-project/loopx-migrate/internal/pgurl"
)

// ourMark starts every message that functions of ours raise.
const ourMark = "loopx_migrate_"

// serverError is what may be told of an error of the server: its code, the objects it
// names, and its message when the message is ours. Messages of the server quote values.
type serverError struct {
	code, table, column, constraint, said string
}

// Error says code and place.
func (e *serverError) Error() string {
	var b strings.Builder
	b.WriteString("the server answered SQLSTATE ")
	b.WriteString(e.code)
	for _, part := range []struct{ name, value string }{{"table", e.table}, {"column", e.column}, {"constraint", e.constraint}, {"message", e.said}} {
		if part.value != "" {
			b.WriteString(", " + part.name + " " + part.value)
		}
	}
	if todo := whatToDo[e.code]; todo != "" {
		b.WriteString(": " + todo)
	}
	return b.String()
}

// SQLState is the code. Callers recognise an answer of the server by this method.
func (e *serverError) SQLState() string { return e.code }

// whatToDo says for the errors that an operator meets what they come from, and what helps.
var whatToDo = map[string]string{
	codeNoPrivilege: "the role lacks a privilege; pg doctor says which. pg install grants it when run as the database owner, who needs CREATEROLE if a named role does not exist",
	"28000":         "the server does not let this role log in from this host or in this way; check its pg_hba.conf",
	"28P01":         "the password is wrong or missing, or there is no such role; check PGPASSFILE or PGPASSWORD",
	"3D000":         "there is no such database; check the last part of the URL",
	"53100":         "the disk of the database server is full; free some space there",
	"53300":         "the server or this role has too many connections; close some, or raise the limit",
	"57014":         "a statement was cancelled, by a user or by statement_timeout; raise statement_timeout for this role",
	codeLockTimeout: "another session held a lock for too long; pg_stat_activity lists open transactions",
	"57P03":         "the server is starting, stopping or recovering; try again",
	"25006":         "the server accepts no writes: it is a standby, or default_transaction_read_only is on; name the primary in the URL",
}

// driverError is what may be told of any other error of the driver: which kind it was.
type driverError struct {
	said  string
	cause error // one of the errors that say nothing of the connection, or nil
}

// Error says the kind.
func (e *driverError) Error() string { return e.said }

// Unwrap returns the cause when it is harmless: the end of a context, an errno.
func (e *driverError) Unwrap() error { return e.cause }

// connectError marks an error of getting a connection: nothing was sent on it.
type connectError struct{ err error }

// Error is never shown; see redacted.
func (e *connectError) Error() string { return e.err.Error() }

// Unwrap returns the driver's error.
func (e *connectError) Unwrap() error { return e.err }

// redacted is an error without anything that a connection string, a password or a row
// could have put into its text. Errors of this tool's own pass.
func redacted(err error) error {
	if err == nil {
		return nil
	}
	if many, joined := err.(interface{ Unwrap() []error }); joined {
		var told []error
		for _, one := range many.Unwrap() {
			told = append(told, redacted(one))
		}
		return errors.Join(told...)
	}
	if waited, is := errors.AsType[*deadline.Error](err); is {
		return &deadline.Error{Blockers: waited.Blockers, Err: redacted(waited.Err)}
	}
	if ours(err) {
		return err
	}
	if server, is := errors.AsType[*pgconn.PgError](err); is {
		told := &serverError{code: server.Code, table: server.TableName, column: server.ColumnName, constraint: server.ConstraintName}
		if strings.HasPrefix(server.Message, ourMark) || strings.HasPrefix(server.Message, "permission denied for ") { // that names an object
			told.said = server.Message
		}
		if name := rejectedParameter().FindStringSubmatch(server.Message); name != nil {
			told.said = "the connection parameter " + name[1] + " is rejected; correct or remove it"
		}
		return told
	}
	for _, known := range []error{context.Canceled, context.DeadlineExceeded} {
		if errors.Is(err, known) {
			return &driverError{known.Error(), known}
		}
	}
	return &driverError{kindOf(err), errnoOf(err)}
}

// rejectedParameter finds the name, and never the value, in the refusals of PostgreSQL and PgBouncer.
var rejectedParameter = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?:(?:unrecognized configuration |invalid value for |permission denied to set )?parameter "|` +
		`unsupported startup parameter(?: in options)?: )([\w.]+)`)
})

// ours reports whether an error was made here and holds nothing of the driver's.
func ours(err error) bool {
	var depth *canonical.DepthError
	var syntax *canonical.SyntaxError
	var server *serverError
	var driver *driverError
	return errors.As(err, &depth) || errors.As(err, &syntax) || errors.As(err, &server) || errors.As(err, &driver) ||
		errors.Is(err, canonical.ErrNumberRange) || errors.Is(err, fs.ErrClosed) ||
		errors.Is(err, errWire) || errors.Is(err, errRolledBack) || errors.Is(err, errLayout) || errors.Is(err, errEnded)
}

func kindOf(err error) string {
	var parse *pgconn.ParseConfigError
	var timeout net.Error
	var dns *net.DNSError
	var errno syscall.Errno
	var certificate *tls.CertificateVerificationError
	switch {
	case errors.As(err, &certificate):
		return "the server's certificate could not be verified; check sslrootcert and the host name in the URL"
	case errors.As(err, &parse):
		return pgurl.Explain(err)
	case errors.As(err, &dns):
		return "the host name cannot be resolved"
	case errors.As(err, &errno):
		return errno.Error()
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, net.ErrClosed):
		return "the connection was lost"
	case errors.As(err, &timeout) && timeout.Timeout(), errors.Is(err, os.ErrDeadlineExceeded):
		return "the server did not answer in time"
	}
	if _, is := errors.AsType[*connectError](err); is {
		return "no connection could be made"
	}
	return "the driver failed"
}

func errnoOf(err error) error {
	if errno, is := errors.AsType[syscall.Errno](err); is {
		return errno
	}
	return nil
}

// codeOf is the SQLSTATE of a server's error, empty for any other.
func codeOf(err error) string {
	if server, is := errors.AsType[*pgconn.PgError](err); is {
		return server.Code
	}
	return ""
}

// SQLSTATE codes that are told apart.
const (
	codeUndefinedTable  = "42P01"
	codeUniqueViolation = "23505"
	codeNoPrivilege     = "42501"

	codeUndefinedFunction = "42883"
	codeLockTimeout       = "55P03"
	codeCanceled          = "57014"
)
