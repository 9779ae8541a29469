//go:build unix

package crashtest

import (
	"database/sql"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/tools/txtar"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// leftover is a runtime root as the program of an earlier day left it when it was killed, or
// where it stopped. testdata/leftovers/README.md says how its file is read.
type leftover struct {
	name         string
	acknowledged []string
	files        []txtar.File
}

// Marks in a leftover's file, for what a text archive cannot hold.
const (
	rootMark     = "@ROOT@"                    // the runtime root
	uncutMark    = " (no newline at end)"      // of a file's name
	commonMark   = "same as "                  // the content stands in common.txtar, under that name
	logMark      = "all rows are in the log\n" // of a -wal file: nothing was written back to the database
	ackMark      = "acknowledged: "
	commonFile   = "common.txtar"
	deadProcess  = "4194305" // one more than the highest id that Linux gives to a process
	leftoversDir = "testdata/leftovers"
)

// loadLeftovers reads them all, in the order of their names.
func loadLeftovers(t *testing.T) (all []leftover) {
	t.Helper()
	common := map[string][]byte{}
	for _, file := range archive(t, commonFile).Files {
		common[file.Name] = file.Data
	}
	paths, err := filepath.Glob(filepath.Join(fixture.Root(t), leftoversDir, "*.txtar"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		if filepath.Base(path) == commonFile {
			continue
		}
		a := archive(t, filepath.Base(path))
		one := leftover{name: strings.TrimSuffix(filepath.Base(path), ".txtar"), files: a.Files}
		_, ids, _ := strings.Cut(string(a.Comment), ackMark)
		one.acknowledged = strings.Fields(ids)
		for i, file := range a.Files {
			if name, shared := strings.CutPrefix(string(file.Data), commonMark); shared {
				one.files[i].Data = common[strings.TrimSpace(name)]
			}
		}
		all = append(all, one)
	}
	if len(all) == 0 {
		t.Fatal("there are no leftovers")
	}
	return all
}

func archive(t *testing.T, name string) *txtar.Archive {
	t.Helper()
	a, err := txtar.ParseFile(filepath.Join(fixture.Root(t), leftoversDir, name))
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// layOut puts a leftover into a folder of its own, as old as its dead process's locks have to
// be before another one takes them.
func (l leftover) layOut(t *testing.T) observer {
	t.Helper()
	root, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	w := observer{t: t, root: root}
	for _, file := range l.files {
		path := filepath.Join(root, strings.TrimSuffix(file.Name, uncutMark))
		if strings.HasSuffix(file.Name, "/") {
			if err := os.MkdirAll(path, 0o700); err != nil {
				t.Fatal(err)
			}
			continue
		}
		text := file.Data
		if strings.HasSuffix(file.Name, uncutMark) {
			text = text[:len(text)-1]
		}
		switch {
		case strings.HasSuffix(path, ".sqlite"):
			l.layOutDatabase(t, file.Name, path)
		case !strings.Contains(path, ".sqlite-"):
			e2e.WriteFile(t, path, filled(text, root))
		}
	}
	if text, err := os.ReadFile(w.state()); err == nil {
		w.files, w.prose = true, proseOf(string(text))
	}
	w.age(time.Hour)
	return w
}

// age lets every file be as old as that.
func (w observer) age(by time.Duration) {
	w.t.Helper()
	then := time.Now().Add(-by)
	err := filepath.WalkDir(w.root, func(path string, _ os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Chtimes(path, then, then)
	})
	if err != nil {
		w.t.Fatal(err)
	}
}

var sealedDocument = regexp.MustCompile(`^\{"body":(.*),"sha256":"[0-9a-f]{64}"\}\n$`)

// filled puts the runtime root where a document of this tool names it, and the digest over
// its body that the program would have written there.
func filled(text []byte, root string) []byte {
	if !strings.Contains(string(text), rootMark) {
		return text
	}
	here := strings.ReplaceAll(string(text), rootMark, root)
	if sealed := sealedDocument.FindStringSubmatch(here); sealed != nil {
		here = `{"body":` + sealed[1] + `,"sha256":"` + fixture.SHA256([]byte(sealed[1])) + "\"}\n"
	}
	return []byte(here)
}

// layOutDatabase makes the database that a text in SQL describes, with the files beside it.
func (l leftover) layOutDatabase(t *testing.T, name, path string) {
	t.Helper()
	text := func(suffix string) (string, bool) {
		i := slices.IndexFunc(l.files, func(f txtar.File) bool { return f.Name == name+suffix })
		if i < 0 {
			return "", false
		}
		return string(l.files[i].Data), true
	}
	statements, _ := text("")
	log, _ := text("-wal")
	made := madeDatabase(t, statements, log == logMark)
	for suffix, content := range made {
		if _, there := text(suffix); there {
			e2e.WriteFile(t, path+suffix, content)
		}
	}
}

// databases are those that were made already: many leftovers hold the same one.
var databases sync.Map

// madeDatabase returns the files of a database by the ends of their names. With inLog, nothing
// of it is in the first of them yet.
func madeDatabase(t *testing.T, statements string, inLog bool) map[string][]byte {
	t.Helper()
	key := statements
	if inLog {
		key += logMark
	}
	if made, ok := databases.Load(key); ok {
		return made.(map[string][]byte)
	}
	path := filepath.Join(t.TempDir(), "made.sqlite")
	db, err := sql.Open("sqlite", path+"?_pragma=synchronous(off)&_pragma=wal_autocheckpoint(0)")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	db.SetMaxOpenConns(1)
	if _, err := db.Exec(statements); err != nil {
		t.Fatal(err)
	}
	if _, err := db.Exec("pragma wal_checkpoint(truncate)"); !inLog && err != nil {
		t.Fatal(err)
	}
	made := map[string][]byte{}
	for _, suffix := range []string{"", "-wal", "-shm"} {
		if made[suffix], err = os.ReadFile(path + suffix); err != nil && !os.IsNotExist(err) {
			t.Fatal(err)
		}
	}
	databases.Store(key, made)
	return made
}
