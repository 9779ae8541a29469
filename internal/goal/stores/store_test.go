package stores_test

import (
	"context"
	"database/sql"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/selftest/workload"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

const goal = fixture.HistoryGoal

// hash of the Goal id, as LoopX names files by it.
var hash = fixture.SHA256([]byte(goal))

func TestURLs(t *testing.T) {
	dir := t.TempDir()
	place, err := authority.NewPlace("/srv/loopx", goal)
	if err != nil {
		t.Fatal(err)
	}
	for url, want := range map[string]string{
		"file:":                     "/srv/loopx/authority/file-v0/authority-store-" + hash[:16] + ".json",
		"sqlite:":                   "/srv/loopx/authority/sqlite-v0/authority-" + hash + ".sqlite",
		"file:" + dir:               filepath.Join(dir, "authority-store-"+hash[:16]+".json"),
		"sqlite:" + dir:             filepath.Join(dir, "authority-"+hash+".sqlite"),
		"sqlite:/not/there/":        "/not/there/authority-" + hash + ".sqlite",
		"sqlite:/not/there.db":      "/not/there.db",
		"sqlite:///not/there.db":    "/not/there.db",
		"file:/a/b.json":            "/a/b.json",
		"SQLite:/with%20as-it-is.x": "/with%20as-it-is.x",
	} {
		at, err := stores.Parse(url)
		if err != nil {
			t.Errorf("%s: %v", url, err)
			continue
		}
		ref, err := at.Ref(goal, &place)
		if err != nil || ref.Path != want {
			t.Errorf("%s: %s, %v; want %s", url, ref.Path, err, want)
		}
		if at.Kind == authority.KindFile && ref.IdentityFile != filepath.Join(filepath.Dir(want), "store-identity") {
			t.Errorf("%s: identity at %s", url, ref.IdentityFile)
		}
	}
}

func TestRefusedURLs(t *testing.T) {
	for _, url := range []string{"", "nowhere", "/a/path", "mysql://u:secret@h/d", ":"} {
		_, err := stores.Parse(url)
		var refusal *failure.Refusal
		if !errors.As(err, &refusal) || refusal.Kind != failure.KindUsage || refusal.Reason != "store_url_invalid" {
			t.Errorf("%q: %v", url, err)
		}
		if err != nil && strings.Contains(err.Error(), "secret") {
			t.Errorf("the password is repeated: %v", err)
		}
	}
	at, err := stores.Parse("sqlite:")
	if err != nil {
		t.Fatal(err)
	}
	var refusal *failure.Refusal
	if _, err := at.Ref(goal, nil); !errors.As(err, &refusal) || refusal.Reason != "runtime_root_required" {
		t.Errorf("LoopX's own place without a root: %v", err)
	}
}

// TestOpenerLeavesNothing opens both kinds untouched, also where nothing is there.
func TestOpenerLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	path, _ := fixture.FileV0(t, dir, goal, fixture.History(7, 5, 3, 40))
	before := fixture.TreeHash(t, dir)
	for _, ref := range []driver.Ref{
		{Kind: authority.KindFile, Goal: goal, Path: path, IdentityFile: filepath.Join(dir, "store-identity")},
		{Kind: authority.KindFile, Goal: goal, Path: filepath.Join(dir, "absent.json"), IdentityFile: filepath.Join(dir, "absent")},
		{Kind: authority.KindSQLite, Goal: goal, Path: filepath.Join(dir, "absent.sqlite")},
	} {
		opened, err := stores.Opener{}.Open(t.Context(), ref)
		if err != nil {
			t.Fatal(err)
		}
		lineage, err := opened.Audit(t.Context(), nil, nil)
		if want := uint64(5); err != nil || ref.Path == path && lineage.Transactions != want {
			t.Errorf("%s: %d transactions, %v", ref.Path, lineage.Transactions, err)
		}
		if err := opened.Close(); err != nil {
			t.Error(err)
		}
	}
	fixture.Unchanged(t, dir, before)
}

// TestGlances asks one cheap question of a journal that is there, and of what is not.
func TestGlances(t *testing.T) {
	dir := t.TempDir()
	path, _ := fixture.FileV0(t, dir, goal, fixture.History(7, 5, 3, 40))
	journal := driver.Ref{Kind: authority.KindFile, Goal: goal, Path: path,
		IdentityFile: filepath.Join(dir, "store-identity"),
		Identity:     "file:" + authority.Identity(strings.Repeat("9", 32))}
	g, err := stores.Opener{}.Glance(t.Context(), journal)
	if err != nil || g.End.Cursor != 5 || g.Identity != fixture.Identity || !g.Open {
		t.Errorf("%+v, %v", g, err)
	}
	_, err = stores.Opener{}.Glance(t.Context(),
		driver.Ref{Kind: authority.KindSQLite, Goal: goal, Path: filepath.Join(dir, "absent.sqlite")})
	if !errors.Is(err, authority.ErrMissing) {
		t.Errorf("an absent database: %v", err)
	}
	_, err = stores.Opener{}.Glance(t.Context(),
		driver.Ref{Kind: authority.KindLegacy, Goal: goal, Path: path})
	if refusal := failure.AsRefusal(err); refusal.Reason != "store_kind_not_supported" {
		t.Errorf("legacy files: %v", err)
	}
}

// TestCandidateIsMadeOnceAndSettled: opened again it is the same one, another identity
// is refused, and settled it is one file.
func TestCandidateIsMadeOnceAndSettled(t *testing.T) {
	path := filepath.Join(t.TempDir(), "c.sqlite")
	ref := driver.Ref{Kind: authority.KindSQLite, Goal: goal, Path: path, Identity: "sqlite:" + authority.Identity(strings.Repeat("1", 32))}
	for range 2 {
		candidate, err := stores.Opener{}.Candidate(t.Context(), ref)
		if err != nil {
			t.Fatal(err)
		}
		if err := candidate.Close(); err != nil {
			t.Fatal(err)
		}
	}
	other := ref
	other.Identity = "sqlite:" + authority.Identity(strings.Repeat("2", 32))
	if _, err := (stores.Opener{}).Candidate(t.Context(), other); err == nil {
		t.Error("a candidate of another identity was taken")
	} else if _, reason := authority.ReasonOf(err); reason != authority.ReasonForeignStore {
		t.Errorf("another identity: %v", err)
	}
	ref.Identity = ""
	if err := (stores.Opener{}).Settle(t.Context(), ref); err != nil {
		t.Fatal(err)
	}
	entries, err := os.ReadDir(filepath.Dir(path))
	if err != nil || len(entries) != 1 {
		t.Errorf("%v, %v", entries, err)
	}
}

// A store that was begun takes the first commit, and is opened with it the next time.
func TestBegin(t *testing.T) {
	for _, kind := range []authority.Kind{authority.KindFile, authority.KindSQLite} {
		dir := t.TempDir()
		ref := driver.Ref{Kind: kind, Goal: goal, Path: filepath.Join(dir, "store"), IdentityFile: filepath.Join(dir, "store-identity"),
			Identity: authority.Identity(string(kind) + ":" + strings.Repeat("1", 32))}
		for range 2 {
			begun, err := stores.Opener{}.Begin(t.Context(), ref)
			if err != nil {
				t.Fatal(err)
			}
			_, err = begun.Load(t.Context())
			if errors.Is(err, authority.ErrMissing) {
				_, err = begun.Commit(t.Context(), authority.CommitRequest{OperationID: "first", Events: []byte("[]"), Projection: []byte("{}"), Receipts: []byte("[]")})
			}
			if err := errors.Join(err, begun.Close()); err != nil {
				t.Fatal(err)
			}
		}
		other := ref
		other.Identity = authority.Identity(string(kind) + ":" + strings.Repeat("2", 32))
		begun, err := stores.Opener{}.Begin(t.Context(), other)
		if err == nil {
			_, err = begun.Load(t.Context())
		}
		if err == nil {
			t.Errorf("%s: a store of another identity was taken", kind)
		}
	}
}

// A kill while a database is made leaves an empty file, a database without tables, or one with a log beside it. The next
// one finishes that, and nobody finds a part of it in the place of the store.
func TestBeginGoesOn(t *testing.T) {
	for name, killed := range map[string]func(ref driver.Ref) error{
		"an empty file": func(ref driver.Ref) error { return os.WriteFile(ref.Path, nil, 0o600) },
		"no tables": func(ref driver.Ref) error {
			db, err := sql.Open("sqlite", ref.Path)
			if err != nil {
				return err
			}
			_, err = db.Exec("PRAGMA journal_mode=WAL")
			return errors.Join(err, db.Close())
		},
		"not sealed": func(ref driver.Ref) error {
			candidate, err := stores.Opener{}.Candidate(t.Context(), ref)
			if err != nil {
				return err
			}
			return candidate.Close()
		},
	} {
		ref := driver.Ref{Kind: authority.KindSQLite, Goal: goal, Path: filepath.Join(t.TempDir(), "store"), Identity: authority.Identity("sqlite:" + strings.Repeat("1", 32))}
		half := ref
		half.Path += ".new"
		if err := killed(half); err != nil {
			t.Fatal(err)
		}
		begun, err := stores.Opener{}.Begin(t.Context(), ref)
		if err == nil {
			_, err = begun.Commit(t.Context(), authority.CommitRequest{OperationID: "first", Events: []byte("[]"), Projection: []byte("{}"), Receipts: []byte("[]")})
			err = errors.Join(err, begun.Close())
		}
		if _, left := os.Stat(half.Path); err != nil || !errors.Is(left, fs.ErrNotExist) {
			t.Errorf("%s: %v, %v", name, err, left)
		}
	}
}

// A load that is stopped goes on where it was, and gives the history that was asked for.
func TestFillGoesOn(t *testing.T) {
	rows, err := workload.Past(goal, workload.Size{Bytes: 8 << 10}, 200)
	if err != nil {
		t.Fatal(err)
	}
	scratch := stores.Scratch{Kind: authority.KindSQLite, Dir: t.TempDir()}
	logical := func(goal string) authority.Lineage {
		opened, err := scratch.Begin(t.Context(), goal)
		if err != nil {
			t.Fatal(err)
		}
		defer opened.Close()
		lineage, err := opened.(authority.Auditor).Audit(t.Context(), nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		return lineage
	}
	logical("stopped") // makes the stores
	logical("straight")
	ctx, stop := context.WithCancel(t.Context())
	err = scratch.Fill(ctx, "stopped", func(yield func(authority.Row) bool) {
		for row := range rows {
			if row.Cursor == 90 {
				stop()
			}
			if !yield(row) {
				return
			}
		}
	})
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("stopped in the middle: %v", err)
	}
	if err := errors.Join(scratch.Fill(t.Context(), "stopped", rows), scratch.Fill(t.Context(), "straight", rows)); err != nil {
		t.Fatal(err)
	}
	if one, other := logical("stopped"), logical("straight"); one.Transactions != 200 || one.Logical != other.Logical {
		t.Errorf("%d rows, digests %s and %s", one.Transactions, one.Logical, other.Logical)
	}
}

// What a server answers is the hold of the same name, which an adoption accepts.
func TestTheServersReasonsAreHolds(t *testing.T) {
	for code, reason := range map[string]authority.Reason{
		hold.LedElsewhere: pgstore.ReasonLedElsewhere, hold.NotLed: pgstore.ReasonNotLed,
		hold.Outdated: pgstore.ReasonOutdated, hold.Unsealed: pgstore.ReasonUnsealed,
	} {
		if code != string(reason) {
			t.Errorf("the hold %s is %s in the server", code, reason)
		}
	}
}

// A password on the command line is refused, and so is a server that would not be used.
func TestServersOfScratch(t *testing.T) {
	for _, c := range []struct{ name, server, reason string }{
		{"postgres", "postgres://u:secret@h/d", "password_on_command_line"},
		{"postgres", "sqlite:", "flag_value"},
		{"sqlite", "postgres://h/d", "flag_without_effect"},
		{"legacy", "", "flag_value"},
	} {
		s := stores.Scratch{Server: c.server}
		if _, _, err := s.Choose(t.Context(), c.name, nil); failure.AsRefusal(err).Reason != c.reason {
			t.Errorf("%s at %q: %v", c.name, c.server, err)
		}
	}
}
