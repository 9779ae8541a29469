package sqlitestore

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"modernc.org/sqlite"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// access is the query part of a SQLite URI, which says how the file is opened.
type access string

const (
	accessRead      access = "mode=ro"
	accessWrite     access = "mode=rw"
	accessCreate    access = "mode=rwc"
	accessImmutable access = "mode=ro&immutable=1"
	// accessCopy is not a URI query: it means that a private copy must be read.
	accessCopy access = ""
)

// journalMode says whether a connection changes the database's journal mode.
type journalMode int

const (
	// keepJournal leaves the mode unchanged. A reader, or a first check of a file that may belong to another
	// program, must not convert it to WAL mode.
	keepJournal journalMode = iota
	// walJournal sets WAL and reads it back.
	walJournal
)

// pragmas are settings of a connection, not of the database, so they are set and read back on every new
// connection.
var pragmas = []struct {
	name string
	want int64
}{
	{"foreign_keys", 1},
	{"synchronous", 2},
	{"cache_size", -4096}, // in KiB; holds one page of a comparison, which reads its rows twice
}

// connector opens connections that have their pragmas set.
type connector struct {
	driver.Connector
	busy       time.Duration
	journal    journalMode
	createPath string      // the database's path if connecting may create it, else empty
	private    fs.FileMode // faultio.Private, or zero
}

var configureDriver sync.Once

// newConnector returns a connector without opening the database.
//
// On its first call it enables two process-wide driver options. Without OFD locks, closing any other descriptor of
// a database file (as mode Untouched does when it copies one) would drop SQLite's locks on it. fdatasync is as
// durable as fsync, and is what C builds of SQLite use. On a platform that lacks an option the default stays,
// which is slower or keeps that locking hazard, but is otherwise correct.
func newConnector(path string, how access, busy time.Duration, mode journalMode) (*connector, error) {
	configureDriver.Do(func() {
		_, _ = sqlite.OFDLocking(true)
		_, _ = sqlite.Fdatasync(true)
	})
	// Escape the whole path, so that a drive letter or a share is not parsed as a host.
	dsn := url.URL{Scheme: "file", Opaque: url.PathEscape(system.LongPath(path)), RawQuery: string(how)}
	base, err := sqlite.NewConnector(dsn.String())
	if err != nil {
		return nil, err
	}
	link := &connector{Connector: base, busy: busy, journal: mode}
	if how == accessCreate {
		link.createPath = path
	}
	return link, nil
}

// Connect opens a connection, and fails unless every pragma reads back as it was set.
func (c *connector) Connect(ctx context.Context) (driver.Conn, error) {
	if c.createPath != "" {
		if err := faultio.Born(c.createPath, 0o600|c.private); err != nil {
			return nil, err
		}
	}
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	if err := c.configure(ctx, conn); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

// inheritPermissions gives a newly created, empty database the permissions of its folder. It must run before
// SQLite creates the -wal and -shm files, which copy the database's permissions.
func (c *connector) inheritPermissions() error {
	if c.createPath == "" {
		return nil
	}
	info, err := os.Stat(c.createPath)
	if err != nil || info.Size() > 0 {
		return ignoreNotExist(err)
	}
	return faultio.Inherit(c.createPath, 0o600|c.private)
}

func (c *connector) configure(ctx context.Context, conn driver.Conn) error {
	if err := c.inheritPermissions(); err != nil {
		return err
	}
	// Set the timeout first, because the other pragmas may wait for a lock.
	wait := c.busy.Milliseconds()
	if err := setPragma(ctx, conn, "busy_timeout", wait, wait); err != nil {
		return err
	}
	for _, p := range pragmas {
		if err := setPragma(ctx, conn, p.name, p.want, p.want); err != nil {
			return err
		}
	}
	if c.journal == keepJournal {
		return nil
	}
	mode, err := queryPragma(ctx, conn, "PRAGMA journal_mode = WAL")
	if err != nil {
		return err
	}
	if text, _ := mode.(string); !strings.EqualFold(text, "wal") {
		return newDraft(authority.ClassFailed, authority.ReasonFileSystem,
			fmt.Sprintf("SQLite keeps journal_mode %v where a write-ahead log is needed", mode)).Field("journal_mode")
	}
	return nil
}

func setPragma(ctx context.Context, conn driver.Conn, name string, value, want int64) error {
	if _, err := queryPragma(ctx, conn, fmt.Sprintf("PRAGMA %s = %d", name, value)); err != nil {
		return err
	}
	got, err := queryPragma(ctx, conn, "PRAGMA "+name)
	if err != nil {
		return err
	}
	if got != want {
		return newDraft(authority.ClassFailed, authority.ReasonFileSystem,
			fmt.Sprintf("SQLite keeps %s at %v, not %d", name, got, want)).Field(name)
	}
	return nil
}

// queryPragma runs a pragma and returns the first column of its first row, or nil.
func queryPragma(ctx context.Context, conn driver.Conn, text string) (driver.Value, error) {
	rows, err := conn.(driver.QueryerContext).QueryContext(ctx, text, nil)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", text, err)
	}
	value := make([]driver.Value, len(rows.Columns()))
	err = rows.Next(value)
	if errors.Is(err, io.EOF) || len(value) == 0 {
		value, err = []driver.Value{nil}, nil
	}
	if err = errors.Join(err, rows.Close()); err != nil {
		return nil, fmt.Errorf("%s: %w", text, err)
	}
	return value[0], nil
}
