// Package storecheck runs the store code of an installed LoopX on a disposable copy of a store, and compares
// its answers with the store contract and with what this program reads there.
//
// The modules and methods are internal to LoopX, so code that cannot be loaded is not a failure.
package storecheck

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/commitdiff"
	"github.com/loopx-project/loopx-migrate/internal/format/jsondiff"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/parity"
)

// Store is a disposable store. The checks of writes change it.
type Store struct {
	Kind   authority.Kind
	Root   string // the copy's runtime root
	Goal   string
	Path   string // of a journal or a SQLite database
	Tenant string
	// Database is how LoopX's PostgreSQL adapter reaches the server.
	Database *sql.DB
	// Admin is a superuser's access to the same database. It is set only if that database is LoopX's own, in which
	// case Database belongs to an ordinary role.
	Admin *sql.DB
	// Release is the LoopX under test, which decides what is a known weakness.
	Release loopx.Release
	// GatewayRoot, if set, is the runtime root for which the session's gateway serves the store, in place of the adapter.
	GatewayRoot string
	// Identity is the one that the selector names, if there is one.
	Identity authority.Identity
	// Read calls use with this program's view of a Goal's store in the same location.
	Read func(ctx context.Context, goal string, use func(View) error) error
}

// View is a store as this program reads it.
type View interface {
	authority.Reader
	Lineage() authority.Lineage
}

// Result is the outcome of a check. A check stops at the first difference, since later ones are usually its consequences.
type Result struct {
	// Code names the code that ran.
	Code       string
	Compared   uint64
	Difference *parity.Difference
	// Diff shows the difference among its neighbours, if it is inside a list or an object. It may contain Todo text.
	Diff    string
	Skipped []Skipped
	// Retry is the status of the first commit that was repeated with the same content.
	Retry string
	// Weaknesses are the known weaknesses of the release that the check has met.
	Weaknesses []string
}

// Skipped is what a check left out, and why.
type Skipped struct {
	What, Why  string
	IsRequired bool // by a strict rehearsal
}

// UnavailableError says why store code cannot be checked. That is not a fault of the code.
type UnavailableError struct{ Why string }

func (e *UnavailableError) Error() string { return e.Why }

// modules are the file and class of each kind of store, below control_plane/coordination.
var modules = map[authority.Kind][2]string{
	authority.KindFile:       {"file_authority_store.ts", "FileAuthorityStore"},
	authority.KindSQLite:     {"sqlite_authority_store.ts", "SqliteAuthorityStore"},
	authority.KindPostgreSQL: {"postgresql_authority_store.ts", "PostgreSqlAuthorityStore"},
}

// Runner runs one check at a time. Checks of LoopX's own code share a Node.js process, which saves loading and compiling
// the code again.
type Runner struct {
	idle    *process // nil unless the last check left it usable
	session *loopx.Session
}

// Close ends the process that the last check left.
func (r *Runner) Close() {
	if r.idle != nil {
		r.idle.stop()
		r.idle = nil
	}
}

// takeProcess returns the idle process if it belongs to the session, and otherwise a new one.
func (r *Runner) takeProcess(ctx context.Context, s *loopx.Session) (*process, error) {
	if p := r.idle; p != nil && r.session == s {
		r.idle = nil
		return p, nil
	}
	r.Close()
	return startProcess(ctx, s)
}

// Read has LoopX's code read a store: its identity, its head, its receipts and its history.
func (r *Runner) Read(ctx context.Context, s *loopx.Session, store Store) (Result, error) {
	return r.run(ctx, s, store, func(c *checker) {
		c.fail(store.Read(ctx, store.Goal, func(ours View) error {
			c.readHistory(ctx, ours, 0).readEdgeCases(ctx)
			return nil
		}))
	})
}

// checker makes calls and compares their answers. After the first difference or error it does nothing.
type checker struct {
	Result
	err          error
	process      *process
	store        Store
	location     location
	schema       string // the schema version that a PostgreSQL adapter exports
	hasBatchRead bool   // the store has readReceipts
	hasOpener    bool   // the store can be opened through its selector, as LoopX's commands open it
}

func (r *Runner) run(ctx context.Context, s *loopx.Session, store Store, check func(*checker)) (_ Result, err error) {
	c := &checker{store: store, location: location{Goal: store.Goal, Tenant: store.Tenant}}
	if err := c.locateStoreCode(s.Package); err != nil {
		return c.Result, err
	}
	if c.process, err = r.takeProcess(ctx, s); err != nil {
		return c.Result, err
	}
	defer func() {
		r.idle, r.session = c.process, s
		if err != nil || store.GatewayRoot != "" {
			r.Close()
		}
	}()
	if store.Kind == authority.KindPostgreSQL && store.GatewayRoot == "" {
		c.process.relay = &relay{db: store.Database, ownSchema: store.Admin != nil, conns: map[int]*sql.Conn{}}
	}
	described := canonical.MapOf(c.call("describe"))
	problem := described.Text("reason")
	if lacks := canonical.Texts(described["lacks"]); len(lacks) > 0 {
		problem = "it has no method " + lacks[0]
	}
	if _, ended := errors.AsType[*loopx.RunError](c.err); ended {
		problem = loopx.Explain(c.err)
	}
	if problem != "" {
		problem, _, _ = strings.Cut(problem, "\n")
		return c.Result, &UnavailableError{c.Code + " cannot be loaded: " + strings.ReplaceAll(problem, cmp.Or(s.Package, "loopx"), "loopx")}
	}
	c.schema = described.Text("schema")
	if err := c.checkAdapterKnowsFormat(ctx); err != nil {
		return c.Result, err
	}
	c.hasBatchRead = string(described["batches"]) == "true"
	c.hasOpener = string(described["opens"]) == "true"
	if !c.hasOpener && store.GatewayRoot == "" {
		c.location.Root = ""
		const why = "this LoopX opens its stores in an unknown way, so their classes were used directly"
		c.Skipped = append(c.Skipped, Skipped{What: "the selector", Why: why, IsRequired: true})
	}
	check(c)
	return c.Result, cmp.Or(ctx.Err(), c.err)
}

// locateStoreCode chooses the code that opens the store.
func (c *checker) locateStoreCode(pythonPackage string) error {
	if root := c.store.GatewayRoot; root != "" {
		c.Code, c.location.Directory, c.location.Identity = "the gateway", root, string(c.store.Identity)
		return nil
	}
	file, class := modules[c.store.Kind][0], modules[c.store.Kind][1]
	c.Code, c.location.Class, c.location.Module = class, class, filepath.Join(pythonPackage, "control_plane", "coordination", file)
	c.location.Root = c.store.Root
	if c.store.Path != "" {
		c.location.Directory, c.location.Tenant = filepath.Dir(c.store.Path), ""
	}
	if why := WhyCodeIsMissing(pythonPackage, c.store.Kind); why != "" {
		return &UnavailableError{why}
	}
	return nil
}

// WhyCodeIsMissing returns "" if LoopX's package has the module for a kind of store.
func WhyCodeIsMissing(pythonPackage string, kind authority.Kind) string {
	if pythonPackage == "" {
		return "the program does not show where LoopX's package is; name LoopX's own script with --loopx"
	}
	file := "control_plane/coordination/" + modules[kind][0]
	if _, err := os.Stat(filepath.Join(pythonPackage, file)); err != nil {
		return "this LoopX has no " + file
	}
	return ""
}

func (c *checker) stopped() bool { return c.err != nil || c.Difference != nil }

func (c *checker) fail(err error) {
	if !c.stopped() {
		c.err = err
	}
}

func (c *checker) skip(what, why string) {
	c.Skipped = append(c.Skipped, Skipped{What: what, Why: why})
}

// call returns the answer of a method in canonical form, or nil once the check has ended.
func (c *checker) call(method string, args ...any) []byte {
	return c.callConcurrently(call{Method: method, Args: args})[0]
}

func (c *checker) callConcurrently(calls ...call) [][]byte {
	none := make([][]byte, len(calls))
	if c.stopped() {
		return none
	}
	for i := range calls {
		calls[i].Store, calls[i].Args = c.location, append([]any{}, calls[i].Args...)
	}
	if relay := c.process.relay; relay != nil {
		relay.lastError = nil
	}
	answers, err := c.process.run(calls...)
	if relay := c.process.relay; relay != nil {
		leaked, failure := relay.finish()
		if err = cmp.Or(err, failure); err == nil && leaked {
			c.recordDifference(subject{about: calls[0].Method}, "connection", "released", "kept, or released inside a transaction")
		}
	}
	for i := 0; i < len(answers) && err == nil; i++ {
		answers[i], err = canonical.Append(nil, answers[i])
	}
	c.fail(err)
	if c.stopped() {
		return none
	}
	return answers
}

// subject identifies the call that gave an answer, for the report of a difference.
type subject struct {
	about     string // the method, and what is special about the call
	cursor    authority.Cursor
	operation string
	by        string // who gave the answer, if not the code under test
}

func commitSubject(about string, t authority.Transaction) subject {
	return subject{about: about, cursor: t.Cursor, operation: t.OperationID}
}

// member is an expected member of an answer, in canonical form.
type member struct {
	name  string
	value []byte
}

func textMember[T ~string](name string, value T) member {
	return member{name, canonical.AppendString(nil, string(value))}
}

func statusMember(value string) member { return textMember("status", value) }

// positionMembers returns the expected cursor and revision, which are null before the first commit.
func positionMembers(prefix string, cursor authority.Cursor, revision authority.Revision) []member {
	if cursor == 0 {
		return []member{{prefix + "cursor", null}, {prefix + "provider_revision", null}}
	}
	return []member{textMember(prefix+"cursor", cursor.String()), textMember(prefix+"provider_revision", revision)}
}

var null = []byte("null")

// expect compares members of an answer, in their order. Others are ignored: a later release may add some.
func (c *checker) expect(s subject, answer []byte, want ...member) {
	if c.stopped() {
		return
	}
	c.Compared++
	got := canonical.MapOf(answer)
	for _, m := range want {
		if bytes.Equal(m.value, got[m.name]) {
			continue
		}
		at := jsondiff.First(m.value, got[m.name])
		field := m.name + strings.TrimSuffix("."+at.Path, ".")
		field = strings.Replace(field, ".[", "[", 1)
		c.recordDifference(s, field, jsondiff.Shareable(field, at.Left), jsondiff.Shareable(field, at.Right))
		by := cmp.Or(s.by, "loopx")
		c.Difference.TodoID = at.Todo
		c.Difference.Readable["expected"], c.Difference.Readable[by] = jsondiff.ReadablePair(at.Left, at.Right)
		if at.Path != "" {
			c.Diff = diffMember(s, m, got[m.name])
		}
		if m.name == "status" {
			c.Difference.Readable["expected"], c.Difference.Readable[by] = "", describeStatus(got)
			c.Difference.Values[by] = strings.TrimSpace(c.Difference.Values[by] + " " + refusalCode(got))
		}
		return
	}
}

// diffMember returns the diff between an expected member and the answer's.
func diffMember(s subject, want member, got []byte) string {
	diff := commitdiff.Diff{
		Left:        "expected",
		Right:       cmp.Or(s.by, "LoopX"),
		Cursor:      s.cursor,
		OperationID: s.operation,
		Changes:     []commitdiff.Change{{Path: want.name, Left: want.value, Right: got}},
	}
	if canonical.Member(want.value, "todos") != nil && canonical.Kind(got) == canonical.Object {
		diff.Changes = commitdiff.BetweenStates(want.value, got)
	}
	if s.operation == "" {
		diff.Cursor = 0 // the diff then calls it the current state
	}
	return diff.String()
}

// expectRefusal requires the status "failed" or "unavailable". The store must neither return data nor say "missing".
func (c *checker) expectRefusal(s subject, answer []byte) {
	got := canonical.MapOf(answer)
	if got.Text("status") == "unavailable" {
		c.expect(s, answer)
		return
	}
	if c.stopped() {
		return
	}
	c.expect(s, answer, statusMember("failed"))
	if c.stopped() {
		c.Difference.Values["expected"] = "failed or unavailable"
	}
}

func refusalCode(answer canonical.Map) string {
	if code := cmp.Or(answer.Text("conflict_kind"), answer.Text("reason_code")); code != "" {
		return "(" + jsondiff.Segment(code) + ")"
	}
	return ""
}

// describeStatus formats the status of an answer with LoopX's own reason, which may contain a path.
func describeStatus(answer canonical.Map) string {
	said := strings.TrimSpace(cmp.Or(answer.Text("status"), jsondiff.Absent) + " " + refusalCode(answer))
	if reason := answer.Text("reason"); reason != "" {
		said += ": " + jsondiff.Readable([]byte(reason))
	}
	return said
}

// recordDifference records a difference between two values, which must contain no Todo text.
func (c *checker) recordDifference(s subject, field string, want, got any) {
	if c.stopped() {
		return
	}
	c.Difference = &parity.Difference{Code: "loopx_differs", Cursor: s.cursor, OperationID: s.operation, Field: s.about + ": " + field,
		Values: map[string]string{"expected": fmt.Sprint(want), cmp.Or(s.by, "loopx"): fmt.Sprint(got)}, Readable: map[string]string{}}
	// The adapter hides the server's errors. Their messages may quote a row, so the result keeps only the code.
	if relay := c.process.relay; relay != nil && relay.lastError != nil {
		code := "SQLSTATE " + relay.lastError.Code
		c.Difference.Values["server"] = code
		c.Difference.Readable["server"] = relay.lastError.Message + " (" + code + ")"
	}
}
