//go:build torture && faultinject && unix

package crashtest

import (
	"bytes"
	"context"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// everyDamaged is how seldom a schedule damages a store. It then has no power cut and no restore, which could undo that.
const everyDamaged = 3

// rot is the one row that a schedule damages.
type rot struct {
	operation string
	cursor    authority.Cursor
	original  []byte // its receipts or events
	// undo is the backup that an operator restores; nil for a rewritten row, which never needs one.
	undo func()
}

func (m *machine) place() authority.Place {
	place, err := authority.NewPlace(m.world.root, fixture.HistoryGoal)
	if err != nil {
		m.t.Fatal(err)
	}
	return place
}

// storeFiles are the journals and databases below the runtime root, wherever they are.
func (m *machine) storeFiles() (paths []string) {
	err := filepath.WalkDir(m.world.root, func(path string, _ fs.DirEntry, err error) error {
		if name := filepath.Base(path); strings.HasSuffix(name, filepath.Base(m.world.journal())) || strings.HasSuffix(name, ".sqlite") {
			paths = append(paths, path)
		}
		return err
	})
	if err != nil {
		m.t.Error(err)
	}
	return paths
}

// damage changes one byte or rewrites one row of some copy, once in a schedule. It reports whether it did.
func (m *machine) damage(rng *rand.Rand) bool {
	paths := m.storeFiles()
	if m.rot != nil || len(paths) == 0 {
		return false
	}
	quiet := m.quiet
	m.quiet = true
	defer func() { m.quiet = quiet }()
	ref := (&storeops.Goal{Place: m.place()}).Ref(authority.KindFile, driver.AccessReadOnly)
	if ref.Path = paths[rng.IntN(len(paths))]; strings.HasSuffix(ref.Path, ".sqlite") {
		ref.Kind = authority.KindSQLite
	}
	if own := filepath.Join(filepath.Dir(ref.Path), filepath.Base(ref.IdentityFile)); exists(own) {
		ref.IdentityFile = own
	}
	if exists(ref.Path + "-wal") { // its rows are in the log
		return false
	}
	page, err := storeops.Query(context.Background(), tortureStores(), ref,
		func(store authority.History, ctx context.Context) (authority.Page, error) {
			return store.Scan(ctx, 0, 100)
		})
	if err != nil || len(page.Transactions) == 0 {
		return false
	}
	row, rewrite := page.Transactions[rng.IntN(len(page.Transactions))], rng.IntN(2) == 0
	before, _ := os.ReadFile(ref.Path)
	spoil := map[bool]func(testing.TB, driver.Drivers, driver.Ref, authority.Cursor) bool{
		false: damagetest.Byte, true: damagetest.Rewrite,
	}[rewrite]
	if !spoil(m.t, tortureStores(), ref, row.Cursor) {
		return false
	}
	after, _ := os.ReadFile(ref.Path)
	m.rot = &rot{operation: row.OperationID, cursor: row.Cursor, original: row.Receipts}
	if bytes.Contains(after, row.Receipts) {
		m.rot.original = row.Events
	}
	if at := bytes.Index(before, m.rot.original); !rewrite {
		spoiled := after[at : at+len(m.rot.original)]
		m.rot.undo = func() {
			for _, path := range m.storeFiles() {
				damagetest.Edit(m.t, path, func(file []byte) []byte { return bytes.ReplaceAll(file, spoiled, m.rot.original) })
			}
		}
	}
	m.say("row %s of %s is damaged; rewritten: %v", row.Cursor, strings.TrimPrefix(ref.Path, m.world.root), rewrite)
	return true
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// spare names a store of the current migration that has the damaged row as it was committed. Stores that
// were given up do not count.
func (m *machine) spare() string {
	snap, _ := manifest.Open(m.place()).Load()
	for _, path := range m.storeFiles() {
		current := snap.Manifest != nil && !snap.Manifest.Phase.Closed() &&
			strings.Contains(path, snap.Manifest.MigrationID) && !strings.Contains(path, "quarantine")
		// Of two histories that verify, only the manifest can tell which one was committed.
		current = current && (m.rot.undo != nil || snap.Manifest.Copied != nil && snap.Manifest.Target.Cursor >= m.rot.cursor)
		if text, _ := os.ReadFile(path); current && bytes.Contains(text, m.rot.original) {
			return path
		}
	}
	return ""
}

// gives lets an operator give up the damaged commit and those after it, unless a copy has it.
func (m *machine) gives(line []string) {
	loses := func(word string) bool { return strings.Contains(word, "commits_lost:") }
	if m.rot == nil || !slices.Contains(line, "--execute") || !slices.ContainsFunc(line, loses) {
		return
	}
	if spare := m.spare(); spare != "" && !m.gaveUp {
		m.t.Errorf("commits_lost is asked for, and %s has the commit", spare)
	}
	m.giveUp()
}

// giveUp lets the damaged commit and those after it be lost.
func (m *machine) giveUp() {
	from := slices.Index(m.acked, m.rot.operation)
	if from < 0 && !m.world.files {
		return // it was given up before, or never acknowledged
	}
	from = max(0, from)
	for _, id := range m.acked[from:] {
		m.open[id] = true
	}
	for id, after := range m.after {
		m.after[id] = min(after, from)
	}
	m.acked, m.gaveUp = m.acked[:from], true
}

// leadOutOfDamage starts with adopt, as the manual says for a damaged store: status does not read a live Goal in full.
// A backup may be asked for only if no copy has the row, and the row must be right in the end if one has.
func (m *machine) leadOutOfDamage() {
	spare := m.spare()
	o := operator{t: m.t, world: m.world, surroundings: m.surroundings()}
	if spare == "" && m.rot.undo != nil {
		if m.rng.IntN(2) == 0 {
			m.rot.undo()
		} else {
			m.giveUp()
		}
		o.meet = m.rot.undo
	}
	o.end = func(kind string) {
		text, _ := os.ReadFile(m.world.path(kind))
		if len(text) > 0 && !bytes.Contains(text, m.rot.original) && slices.Contains(operations(m.t, m.world.path(kind)), m.rot.operation) {
			if spare != "" {
				m.t.Errorf("%s is live with the damaged row, which %s had intact", kind, spare)
			} else if m.rot.undo != nil {
				m.rot.undo() // it is the only copy, and LoopX may refuse it
			}
		}
		m.goesOn(kind)
	}
	if end := o.followAdvice("adopt"); end != "" {
		m.t.Errorf("the printed lines do not lead out: %s", end)
	}
}
