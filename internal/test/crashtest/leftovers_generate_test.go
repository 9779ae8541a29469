//go:build leftovers

package crashtest

import (
	"bytes"
	"database/sql"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"golang.org/x/tools/txtar"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// wanted is a leftover to be made: a command of the crash matrix, killed right after the nth
// effect that holds a text, counted from 1. A command without one was left to end, or not begun.
type wanted struct {
	command, name string
	after         string
	nth           int
	why           string
}

const notBegun = "not begun"

// Effects that turn something, as the program traces them.
const (
	recorded     = "/manifest.json.tmp-*-* -> "
	selected     = "-> authority/provider-*"
	unselected   = "remove authority/provider-*"
	toJournal    = "-> authority/file-v0/authority-store-*"
	toDatabase   = "-> authority/sqlite-v0/authority-*"
	toRetired    = "/retired/mig-*/authority-"
	toQuarantine = "/quarantine/mig-*/authority-"
	writerFence  = "-> authority-transition/file-v0/legacy-writer-fence-*"
	noFence      = "remove authority-transition/file-v0/legacy-writer-fence-*"
)

// wantedLeftovers differ in what was turned last.
var wantedLeftovers = []wanted{
	{"import-live", "recorded", recorded, 1, "The record of a copy ahead stands, and no candidate."},
	{"import-live", "empty", "commit install schema", 1, "The candidate has its tables and no rows."},
	{"import-live", "done", "", 0, "A copy was begun ahead, and the Goal is live."},
	{"freeze", "selector", selected, 1, "The selector is frozen; the record does not know the end."},
	{"freeze", "bound", recorded, 3, "The record knows the frozen end; the step did not close."},
	{"freeze", "done", "", 0, "A complete stop: frozen."},
	{"import", "rows", "commit candidate batch", 1, "The candidate has rows and no checkpoint."},
	{"import", "done", "", 0, "A complete stop: imported."},
	{"compare", "begun", recorded, 1, "A comparison began and did not end."},
	{"promote", "before", notBegun, 0, "A complete stop: verified."},
	{"promote", "candidate", toDatabase, 1, "Candidate and journal are both at LoopX's place."},
	{"promote", "journal", toRetired, 1, "The journal was moved away; the selector is frozen."},
	{"promote", "selector", selected, 1, "The database is selected; the record does not know it."},
	{"promote", "phase", recorded, 2, "The record says promoted, and the step did not close."},
	{"promote", "done", "", 0, "A complete stop: promoted."},
	{"abort", "candidate", toQuarantine, 1, "The candidate was set aside; the selector is frozen."},
	{"abort", "selector", unselected, 1, "The journal is open; the record says verified."},
	{"abort", "done", "", 0, "A complete stop: aborted."},
	{"cutover", "frozen", selected, 1, "The selector is frozen; the record does not know the end."},
	{"cutover", "tail", "commit candidate checkpoint", 3, "The rest was loaded, and not compared."},
	{"cutover", "journal", toRetired, 1, "The journal was moved away; the selector is frozen."},
	{"cutover", "selector", selected, 2, "The database is selected; the record does not know it."},
	{"rollback", "before", notBegun, 0, "The Goal is live on the database, with commits of its own."},
	{"rollback", "fence", "commit engage fence", 1, "The database is fenced, and still selected."},
	{"rollback", "selector", selected, 1, "The selector is frozen on the way back."},
	{"rollback", "exported", recorded, 5, "The journal's new rows are exported; nothing was moved."},
	{"rollback", "database", toQuarantine, 1, "No store is at LoopX's place."},
	{"rollback", "journal", toJournal, 1, "The journal is back; the selector is still frozen."},
	{"rollback", "open", unselected, 1, "The journal is open; the retired one is not put away."},
	{"rollback", "done", "", 0, "A complete stop: rolled back."},
	{"files-freeze", "selector", selected, 1, "Frozen without a writer fence: an old LoopX still writes."},
	{"files-freeze", "fence", writerFence, 1, "The writer fence stands, and the record says planned."},
	{"files-import", "rows", "commit candidate batch", 1, "The candidate has rows and no checkpoint."},
	{"files-promote", "before", notBegun, 0, "A complete stop: verified."},
	{"files-promote", "candidate", toDatabase, 1, "The candidate is at LoopX's place; the selector is frozen."},
	{"files-promote", "selector", selected, 1, "The database is selected; the record does not know it."},
	{"files-abort", "selector", unselected, 1, "The selector is gone; the writer fence still stands."},
	{"files-abort", "open", noFence, 1, "The files are open; the record says verified."},
	{"files-rollback", "before", notBegun, 0, "The Goal is live on the database and has a Todo of its own."},
	{"files-rollback", "fence", "commit engage fence", 1, "The database is fenced, and still selected."},
	{"files-rollback", "leases", "-> goals/", 1, "A lease was written back into the files, and no Todo."},
	{"files-rollback", "database", toQuarantine, 1, "The files are written; the database was set aside."},
	{"files-rollback", "selector", unselected, 1, "The selector is gone; the writer fence still stands."},
	{"files-rollback", "open", noFence, 1, "The files are open; the record says exported."},
	{"files-cutover-journal", "candidate", toJournal, 1, "The journal is in its place, and frozen."},
	{"files-rollback-journal", "journal", toQuarantine, 1, "The files are written; the journal was set aside."},
	{"promote-sqlite-file", "before", notBegun, 0, "A complete stop: verified."},
	{"promote-sqlite-file", "candidate", toJournal, 1, "New journal and database are both at LoopX's place."},
	{"promote-sqlite-file", "database", toRetired, 1, "The database was moved away; the selector is frozen."},
	{"abort-sqlite-file", "fence", "commit lift fence", 1, "Its own fence is lifted; the selector is frozen."},
	{"rollback-sqlite-file", "before", notBegun, 0, "The Goal is live on the journal, with commits of its own."},
	{"rollback-sqlite-file", "journal", toQuarantine, 1, "No store is at LoopX's place."},
	{"rollback-sqlite-file", "open", selected, 2, "The old database is selected; the retired one stays."},
}

// TestMakeLeftovers writes testdata/leftovers anew, with a program that was built with its
// fault seam on the day whose leftovers are wanted:
//
//	LEFTOVERS_PROGRAM=... go test -tags faultinject,leftovers -run TestMakeLeftovers ./cmd/loopx-migrate
func TestMakeLeftovers(t *testing.T) {
	program := os.Getenv("LEFTOVERS_PROGRAM")
	if program == "" {
		t.Skip("LEFTOVERS_PROGRAM names no program")
	}
	m := maker{t: t, program: program, root: filepath.Join(t.TempDir(), "runtime"), stands: map[string]*crashGoal{}}
	made := map[string]*txtar.Archive{}
	for _, w := range wantedLeftovers {
		made[w.command+"-"+w.name] = m.make(w)
	}
	m.write(made)
}

// maker makes leftovers, all in one folder, since its name stands in documents.
type maker struct {
	t       *testing.T
	program string
	root    string
	// stands are Goals where a command begins, kept aside by what led there.
	stands map[string]*crashGoal
}

// make runs a command until it is killed and reads what it leaves. A first run, which is left
// to end, tells the number of the effect.
func (m maker) make(w wanted) *txtar.Archive {
	m.t.Helper()
	all := append(slices.Clone(crossings), between...)
	c := all[slices.IndexFunc(all, func(c crashScenario) bool { return c.name == w.command })]
	s := m.stand(c)
	if w.after == notBegun {
		return m.read(s, w.command+", not begun", w.why)
	}
	trace := filepath.Join(m.t.TempDir(), "trace")
	traced := []string{"LM_FAULT_TRACE=" + trace, "LM_FAULT_ROOT=" + m.root}
	if r := s.exec(traced, s.previewCommand(c.run...)); r.Exit != 0 {
		m.t.Fatalf("%s: exit %d %s", w.command, r.Exit, r.Sentence)
	}
	heading := w.command + ", left to end"
	if w.after != "" {
		number, effect := w.effect(m.t, trace)
		heading = w.command + ", killed right after: " + effect
		s = m.stand(c)
		if r := s.exec([]string{fmt.Sprintf("LM_FAULT=kill:%d", number+1)}, s.previewCommand(c.run...)); !r.killed {
			m.t.Fatalf("%s was not killed: exit %d %s", w.command, r.Exit, r.Sentence)
		}
	}
	return m.read(s, heading, w.why)
}

// effect finds the effect that is meant in the trace of a whole run.
func (w wanted) effect(t *testing.T, trace string) (number int, name string) {
	t.Helper()
	text, err := os.ReadFile(trace)
	if err != nil {
		t.Fatal(err)
	}
	seen := 0
	for i, line := range strings.Split(string(text), "\n") {
		if strings.Contains(line, w.after) && !strings.Contains(line, ".lock") {
			seen++
		}
		if seen == w.nth {
			_, name, _ = strings.Cut(line, " ")
			return i + 1, name
		}
	}
	t.Fatalf("%s has no effect %q number %d", w.command, w.after, w.nth)
	return 0, ""
}

// stand lays the Goal out where a command begins.
func (m maker) stand(c crashScenario) *crashGoal {
	m.t.Helper()
	key := fmt.Sprint(c.files, c.setup, c.grow, c.run[0] == "rollback")
	aside := filepath.Join(filepath.Dir(m.root), "aside", fixture.SHA256([]byte(key)))
	if err := os.RemoveAll(m.root); err != nil {
		m.t.Fatal(err)
	}
	if s := m.stands[key]; s != nil {
		if err := os.CopyFS(m.root, os.DirFS(aside)); err != nil {
			m.t.Fatal(err)
		}
		again := *s
		return &again
	}
	s := m.begun(c)
	if err := os.CopyFS(aside, os.DirFS(m.root)); err != nil {
		m.t.Fatal(err)
	}
	kept := *s
	m.stands[key] = &kept
	return s
}

// begun leads a fresh Goal to where a command begins. What the way there has in common with
// that of another command is walked once, so that both hold the same stores.
func (m maker) begun(c crashScenario) *crashGoal {
	m.t.Helper()
	if n := len(c.setup); n > 0 {
		s := m.stand(crashScenario{files: c.files, setup: c.setup[:n-1], run: []string{""}})
		s.do(c.setup[n-1]...)
		return crashScenario{files: c.files, run: c.run, undo: c.undo, grow: c.grow}.prepare(s)
	}
	s := &crashGoal{t: m.t, world: observer{t: m.t, root: m.root}, program: m.program}
	if c.files {
		s.world.files = true
		createMarkdownFiles(s)
		return s
	}
	createJournalGoal(m.t, m.root, fixture.History(7, 6, 2, 20))
	s.acknowledged = operations(m.t, s.world.journal())
	return s
}

var processID = regexp.MustCompile(`("pid":|\.tmp-)\d+`)

// read is what a command left.
func (m maker) read(s *crashGoal, heading, why string) *txtar.Archive {
	m.t.Helper()
	s.world.check(s.acknowledged)
	comment := strings.Join([]string{heading, why, ackMark + strings.Join(s.acknowledged, " "), ""}, "\n")
	return &txtar.Archive{Comment: []byte(comment), Files: m.files()}
}

// files is the folder as text.
func (m maker) files() (files []txtar.File) {
	m.t.Helper()
	err := filepath.WalkDir(m.root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == m.root {
			return err
		}
		name := processID.ReplaceAllString(strings.TrimPrefix(path, m.root+"/"), "${1}"+deadProcess)
		if entry.IsDir() {
			if entries, err := os.ReadDir(path); err != nil || len(entries) > 0 {
				return err
			}
			files = append(files, txtar.File{Name: name + "/"})
			return nil
		}
		text, err := os.ReadFile(path)
		switch {
		case strings.HasSuffix(name, ".sqlite"):
			text = m.dump(path)
		case strings.HasSuffix(name, "-wal") && len(text) > 0:
			text = []byte(logMark)
		case strings.HasSuffix(name, "-shm"):
			text = nil
		}
		text = bytes.ReplaceAll(text, []byte(m.root), []byte(rootMark))
		text = processID.ReplaceAll(text, []byte("${1}"+deadProcess))
		if len(text) > 0 && text[len(text)-1] != '\n' {
			name, text = name+uncutMark, append(text, '\n')
		}
		if !utf8.Valid(text) || bytes.Contains(text, []byte(os.TempDir())) {
			m.t.Fatalf("%s is no text, or names a place of this machine", name)
		}
		files = append(files, txtar.File{Name: name, Data: text})
		return err
	})
	if err != nil {
		m.t.Fatal(err)
	}
	return files
}

// dump is a database in SQL, its log included.
func (m maker) dump(path string) []byte {
	m.t.Helper()
	copied := filepath.Join(m.t.TempDir(), "copy.sqlite") // a reader leaves files behind
	for _, suffix := range []string{"", "-wal"} {
		text, err := os.ReadFile(path + suffix)
		if err == nil {
			err = os.WriteFile(copied+suffix, text, 0o600)
		}
		if err != nil && !os.IsNotExist(err) {
			m.t.Fatal(err)
		}
	}
	db, err := sql.Open("sqlite", copied)
	if err != nil {
		m.t.Fatal(err)
	}
	defer db.Close()
	var out strings.Builder
	ask := func(query string, arguments ...any) []string { return column(m.t, db, query, arguments...) }
	for _, pragma := range []string{"journal_mode", "user_version"} {
		fmt.Fprintf(&out, "pragma %s=%s;\n", pragma, ask("pragma " + pragma)[0])
	}
	for _, table := range ask("select name from sqlite_master where type = 'table' order by rowid") {
		out.WriteString(ask("select sql from sqlite_master where name = ?", table)[0] + ";\n")
		quoted := ask("select 'quote(\"' || name || '\")' from pragma_table_info(?)", table)
		values := strings.Join(quoted, " || ',' || ")
		for _, row := range ask("select " + values + " from " + table + " order by 1") {
			out.WriteString("insert into " + table + " values(" + row + ");\n")
		}
	}
	for _, other := range ask("select sql from sqlite_master where type <> 'table' and sql <> '' order by 1") {
		out.WriteString(other + ";\n")
	}
	return []byte(out.String())
}

// column is what a query answers in its only column.
func column(t *testing.T, db *sql.DB, query string, arguments ...any) (values []string) {
	t.Helper()
	rows, err := db.Query(query, arguments...)
	if err != nil {
		t.Fatalf("%s: %v", query, err)
	}
	defer rows.Close()
	for rows.Next() {
		var value string
		if err := rows.Scan(&value); err != nil {
			t.Fatal(err)
		}
		values = append(values, value)
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	return values
}

// write writes the archives. A long text that stands in more than one goes to common.txtar.
func (m maker) write(made map[string]*txtar.Archive) {
	m.t.Helper()
	names := slices.Sorted(maps.Keys(made))
	times := map[string]int{}
	for _, a := range made {
		for _, file := range a.Files {
			times[string(file.Data)]++
		}
	}
	common := txtar.Archive{Comment: []byte("What more than one leftover holds.\n")}
	called := map[string]string{}
	for _, name := range names {
		for i, file := range made[name].Files {
			text := string(file.Data)
			if times[text] < 2 || len(text) < 500 {
				continue
			}
			if called[text] == "" {
				called[text] = fmt.Sprintf("%s %d", kindOf(file.Name), len(called)+1)
				common.Files = append(common.Files, txtar.File{Name: called[text], Data: file.Data})
			}
			made[name].Files[i].Data = []byte(commonMark + called[text] + "\n")
		}
	}
	made[strings.TrimSuffix(commonFile, ".txtar")] = &common
	for name, a := range made {
		if err := os.WriteFile(filepath.Join(fixture.Root(m.t), leftoversDir, name+".txtar"), txtar.Format(a), 0o644); err != nil {
			m.t.Fatal(err)
		}
	}
}

// kindOf is what a file is, in a word.
func kindOf(name string) string {
	switch {
	case strings.Contains(name, ".sqlite"):
		return "database"
	case strings.Contains(name, "authority-store-"):
		return "journal"
	case strings.Contains(name, "/outcomes/"):
		return "outcome"
	case strings.Contains(name, "/closed/"):
		return "record"
	}
	return strings.TrimSuffix(filepath.Base(name), uncutMark)
}
