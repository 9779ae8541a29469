package pgstore

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/postgres/deadline"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgdial"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
)

// functionErrorPrefix begins every message that this tool's SQL functions raise.
const functionErrorPrefix = "loopx_migrate_"

// serverError is the part of a server's error that is safe to show: its code, the objects that it names,
// and its message if that is known to be harmless. Other server messages may quote values.
type serverError struct {
	code, table, column, constraint, message string
	cause                                    diagnosis.Cause
}

// Error gives the SQLSTATE and the objects concerned.
func (e *serverError) Error() string {
	var b strings.Builder
	b.WriteString("the server answered SQLSTATE ")
	b.WriteString(e.code)
	for _, part := range []struct{ name, value string }{{"table", e.table}, {"column", e.column}, {"constraint", e.constraint}, {"message", e.message}} {
		if part.value != "" {
			b.WriteString(", " + part.name + " " + part.value)
		}
	}
	if e.cause.What != "" {
		b.WriteString(": " + e.cause.Error())
	}
	return b.String()
}

// SQLState returns the code. Callers use this method to recognize an error from the server.
func (e *serverError) SQLState() string { return e.code }

// Diagnosis returns the error's cause and its remedy.
func (e *serverError) Diagnosis() diagnosis.Cause { return e.cause }

// driverError replaces any other error of the driver. It gives only the kind of failure, which is safe to show.
type driverError struct {
	message    string
	cause      error // an error that reveals nothing about the connection, or nil
	unanswered bool
}

// Error gives the kind of failure.
func (e *driverError) Error() string { return e.message }

// Unanswered reports whether the network failed, rather than the driver or its input.
func (e *driverError) Unanswered() bool { return e.unanswered }

// Unwrap returns the cause if it is safe to show, such as a context's error or an errno.
func (e *driverError) Unwrap() error { return e.cause }

// connectError marks a failure to get a connection, which means that no statement was sent.
type connectError struct{ err error }

// Error returns the driver's message, which redactError replaces before it is shown.
func (e *connectError) Error() string { return e.err.Error() }

// Unwrap returns the driver's error.
func (e *connectError) Unwrap() error { return e.err }

// redactError returns an error whose text contains nothing from a connection string, a password or a row.
// The exception is the role of a refused login. This tool's own errors are returned unchanged.
func redactError(err error) error {
	if err == nil {
		return nil
	}
	if many, joined := err.(interface{ Unwrap() []error }); joined {
		var told []error
		for _, one := range many.Unwrap() {
			told = append(told, redactError(one))
		}
		return errors.Join(told...)
	}
	if waited, is := errors.AsType[*deadline.Error](err); is {
		told := *waited
		told.Err = redactError(waited.Err)
		if server, is := errors.AsType[*serverError](told.Err); is && waited.MayAwaitStandby {
			server.cause = diagnosis.Cause{} // its remedy is to end a session
		}
		return &told
	}
	if isSafeToShow(err) {
		return err
	}
	if server, is := errors.AsType[*pgconn.PgError](err); is {
		told := &serverError{code: server.Code, table: server.TableName, column: server.ColumnName, constraint: server.ConstraintName,
			cause: diagnosis.OfAnswer(server.Code, server.Message)}
		if known, is := errors.AsType[*diagnosedError](err); is {
			told.cause = known.cause
		}
		// "permission denied" is safe to show, because it only names an object.
		if strings.HasPrefix(server.Message, functionErrorPrefix) || strings.HasPrefix(server.Message, "permission denied for ") {
			told.message = server.Message
		}
		if name := rejectedParameter().FindStringSubmatch(server.Message); name != nil {
			told.message = "the connection parameter " + name[1] + " is rejected; correct or remove it"
		}
		return told
	}
	for _, known := range []error{context.Canceled, context.DeadlineExceeded} {
		if errors.Is(err, known) {
			return &driverError{message: known.Error(), cause: known}
		}
	}
	if cause, found := diagnoseConnectError(err); found {
		return &driverError{message: cause.What, cause: cause}
	}
	if fault := describeNetworkError(err); fault != "" {
		return &driverError{fault, errnoOf(err), true}
	}
	return &driverError{message: describeDriverError(err)}
}

// diagnosedError is a server error with a cause that its SQLSTATE alone does not show.
type diagnosedError struct {
	error
	cause diagnosis.Cause
}

// Unwrap returns the server's error.
func (e *diagnosedError) Unwrap() error { return e.error }

// diagnoseConnectError recognizes why connecting failed although the server may be running. It matches
// message texts, because the driver has no types for most of these errors.
func diagnoseConnectError(err error) (cause diagnosis.Cause, found bool) {
	if pgdial.IsStandbyError(err) {
		return diagnosis.Standby, true
	}
	if _, connecting := errors.AsType[*pgconn.ConnectError](err); !connecting {
		return cause, false
	}
	has := func(phrases ...string) bool {
		return slices.ContainsFunc(phrases, func(phrase string) bool { return strings.Contains(err.Error(), phrase) })
	}
	switch {
	case has("x509: "):
		return diagnosis.BadCertificate, true
	case has("channel binding", "authentication method requirement", "SSL certificate"):
		return diagnosis.Unprotected, true
	case strings.HasSuffix(err.Error(), "server refused TLS connection"): // sslmode=prefer would have made another attempt
		return diagnosis.NoTLS, true
	case has("tls: "):
		return diagnosis.TLSFailed, true
	case errors.Is(err, syscall.ENETUNREACH) && !errors.Is(err, syscall.ECONNREFUSED):
		return diagnosis.NoRoute, true
	}
	return cause, false
}

// rejectedParameter extracts the name, never the value, of a parameter that PostgreSQL or PgBouncer rejected.
var rejectedParameter = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?:(?:unrecognized configuration |invalid value for |permission denied to set )?parameter "|` +
		`unsupported startup parameter(?: in options)?: )([\w.]+)`)
})

// isSafeToShow reports whether this tool made the error, so that it contains no text from the driver.
func isSafeToShow(err error) bool {
	var depth *canonical.DepthError
	var syntax *canonical.SyntaxError
	var server *serverError
	var driver *driverError
	return errors.As(err, &depth) || errors.As(err, &syntax) || errors.As(err, &server) || errors.As(err, &driver) ||
		errors.Is(err, canonical.ErrNumberRange) || errors.Is(err, fs.ErrClosed) ||
		errors.Is(err, errWireFormat) || errors.Is(err, errRolledBack) || errors.Is(err, errLayout) || errors.Is(err, errEnded)
}

func describeNetworkError(err error) string {
	var timeout net.Error
	var dns *net.DNSError
	var errno syscall.Errno
	switch {
	case errors.As(err, &dns):
		return "the host name cannot be resolved"
	case errors.As(err, &errno):
		return errno.Error()
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, net.ErrClosed):
		return "the connection was lost"
	case errors.As(err, &timeout) && timeout.Timeout(), errors.Is(err, os.ErrDeadlineExceeded):
		return "the server did not answer in time"
	}
	return ""
}

func describeDriverError(err error) string {
	if _, is := errors.AsType[*pgconn.ParseConfigError](err); is {
		return pgurl.Explain(err)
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

// sqlStateOf returns the SQLSTATE of a server's error, or "" for any other error.
func sqlStateOf(err error) string {
	if server, is := errors.AsType[*pgconn.PgError](err); is {
		return server.Code
	}
	return ""
}

// The SQLSTATE codes that this package handles.
const (
	codeUndefinedTable  = "42P01"
	codeReadOnly        = "25006"
	codeUniqueViolation = "23505"
	codeNoPrivilege     = "42501"

	codeUndefinedFunction = "42883"
	codeLockTimeout       = "55P03"
	codeCanceled          = "57014"
)
