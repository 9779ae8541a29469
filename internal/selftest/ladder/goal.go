package ladder

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/selftest/tour"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// stages are the migration states in which a script's Goal can start. Each is built once, by running commands on
// the stage named in from, and every script gets its own copy.
var stages = map[string]struct {
	from  string
	files bool // the Goal starts in Markdown files
	steps []string
}{
	"live":           {},
	"frozen":         {from: "live", steps: []string{"freeze --to sqlite:"}},
	"imported":       {from: "frozen", steps: []string{"import"}},
	"compared":       {from: "imported", steps: []string{"compare"}},
	"promoted":       {from: "compared", steps: []string{"promote"}},
	"files":          {from: "live", files: true},
	"files-promoted": {from: "files", files: true, steps: []string{"freeze --to sqlite: --writers-stopped", "import", "compare", "promote"}},
}

type preparedStage struct {
	once sync.Once
	dir  string
	err  error
}

// createGoal implements "goal [STAGE]": it creates a disposable Goal and sets the variables that name its files.
func (s *script) createGoal(ts *testscript.TestScript, args []string) {
	name := "live"
	if len(args) > 0 {
		name = args[0]
	}
	from, err := s.l.stageDir(s.ctx, name)
	ts.Check(err)
	dir, err := s.l.newFolder("goal")
	ts.Check(err)
	ts.Check(copyGoal(from, dir))
	ts.Defer(func() { _ = faultio.RemoveAll(dir) }) // Close removes what is left
	s.dir = dir
	s.place, err = authority.NewPlace(filepath.Join(dir, "runtime"), tour.Goal)
	ts.Check(err)
	project := filepath.Join(dir, "project")
	for name, value := range map[string]string{
		"LOOPX_MIGRATE_RUNTIME_ROOT": s.place.Root(), "LOOPX_MIGRATE_GOAL_ID": tour.Goal, "GOAL": dir,
		"JOURNAL": s.place.Journal(), "DATABASE": s.place.Database(), "SELECTOR": s.place.Selector(), "FENCE": s.place.WriterFence(),
		"RECORD": filepath.Join(s.place.Migration(), "manifest.json"), "REGISTRY": registryPath(dir),
		"STATE": filepath.Join(project, ".codex", "goals", tour.Goal, "ACTIVE_GOAL_STATE.md"),
	} {
		ts.Setenv(name, value)
	}
	if stages[name].files {
		ts.Setenv("LOOPX_MIGRATE_REGISTRY", registryPath(dir))
	}
}

func registryPath(dir string) string { return filepath.Join(dir, "project", ".loopx", "registry.json") }

// copyGoal copies a Goal's folder and updates the paths in LoopX's registry, the only file that names the folder.
func copyGoal(from, to string) error {
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		return err
	}
	text, err := system.ReadFile(registryPath(to))
	if err != nil {
		return err
	}
	return atomicfile.Replace(registryPath(to), 0o600, bytes.ReplaceAll(text, []byte(from), []byte(to)))
}

// stageDir returns the folder of the Goal in the named stage, and builds it on first use. Callers must not change
// the folder.
func (l *Ladder) stageDir(ctx context.Context, name string) (string, error) {
	if _, known := stages[name]; !known {
		return "", fmt.Errorf("there is no stage %s", name)
	}
	l.shared.Lock()
	s := l.shared.stages[name]
	if s == nil {
		s = &preparedStage{}
		l.shared.stages[name] = s
	}
	l.shared.Unlock()
	s.once.Do(func() {
		if s.dir, s.err = l.buildStage(ctx, name); s.err != nil {
			s.err = fmt.Errorf("the stage %s: %w", name, s.err)
		}
	})
	return s.dir, s.err
}

func (l *Ladder) buildStage(ctx context.Context, name string) (string, error) {
	at := stages[name]
	dir, err := l.newFolder("stage-" + name)
	if err != nil {
		return "", err
	}
	if at.from == "" {
		return dir, tour.UnpackTo(dir)
	}
	from, err := l.stageDir(ctx, at.from)
	if err != nil {
		return "", err
	}
	if err := copyGoal(from, dir); err != nil {
		return "", err
	}
	environment := []string{"LOOPX_MIGRATE_OUTPUT=json", "LOOPX_MIGRATE_PROGRESS=none", "LOOPX_MIGRATE_RUNTIME_ROOT=" + filepath.Join(dir, "runtime"),
		"LOOPX_MIGRATE_GOAL_ID=" + tour.Goal}
	if at.files {
		environment = append(environment, "LOOPX_MIGRATE_REGISTRY="+registryPath(dir))
	}
	if at.files && at.from == "live" {
		if err := convertToMarkdownGoal(dir); err != nil {
			return "", err
		}
	}
	for _, step := range at.steps {
		if err := l.previewAndExecute(ctx, environment, strings.Fields(step)); err != nil {
			return "", fmt.Errorf("%s: %w", step, err)
		}
	}
	return dir, nil
}

// previewAndExecute previews a command, and then runs the next command that the preview printed.
func (l *Ladder) previewAndExecute(ctx context.Context, environment, words []string) error {
	for range 2 {
		var out bytes.Buffer
		exit := l.shared.program(ctx, environment, words, &out, io.Discard)
		a := answer{}
		if err := a.decode(out.Bytes()); err != nil || exit != 0 {
			return errors.Join(fmt.Errorf("exit %d, %s", exit, a.field("reason_code")), err)
		}
		l.recordAnswer(a)
		words = a.nextArgs()
	}
	return nil
}

// sampleTodos is a section of a state file with two Todos, in LoopX's format.
const sampleTodos = `## Agent Todo

- [ ] [P0] Grease the slew bearing of the tower
  <!-- loopx:todo todo_id=todo_fce99541009e status=open task_class=advancement_task updated_at=2026-09-01T06:00:00%2B00:00 -->
- [x] [P2] Weigh the counterweight blocks
  <!-- loopx:todo todo_id=todo_846ffcda7abf status=done task_class=advancement_task completion_continuation=no_followup no_followup=true completed_at=2026-09-01T06:00:00%2B00:00 updated_at=2026-09-01T06:00:00%2B00:00 -->
`

// convertToMarkdownGoal removes the Goal's store and adds two Todos to its state file, so that it looks like a
// Goal that has always been in Markdown files.
func convertToMarkdownGoal(dir string) error {
	state := filepath.Join(dir, "project", ".codex", "goals", tour.Goal, "ACTIVE_GOAL_STATE.md")
	text, err := system.ReadFile(state)
	return errors.Join(err, faultio.RemoveAll(filepath.Join(dir, "runtime", "authority")), faultio.RemoveAll(filepath.Join(dir, "runtime", "authority-transition")),
		atomicfile.Replace(state, 0o600, bytes.Replace(text, []byte("## Agent Todo\n"), []byte(sampleTodos), 1)))
}

// saveOrCompareFiles implements "tree". "tree save" records a digest of the runtime root, and "tree same" fails if
// any file has changed since. "tree same loopx" compares only LoopX's files, because even a refused command is
// recorded in the migration folder.
func (s *script) saveOrCompareFiles(ts *testscript.TestScript, args []string) {
	all, err := digestTree(s.place.Root(), "")
	ts.Check(err)
	theirs, err := digestTree(s.place.Root(), filepath.Dir(s.place.Migration()))
	ts.Check(err)
	switch strings.Join(args, " ") {
	case "save":
		s.savedTrees = [2]string{all, theirs}
	case "same":
		if s.savedTrees[0] != all {
			ts.Fatalf("the goal was changed")
		}
	case "same loopx":
		if s.savedTrees[1] != theirs {
			ts.Fatalf("LoopX's files were changed")
		}
	default:
		ts.Fatalf("usage: tree save, tree same or tree same loopx")
	}
}

// digestTree returns a digest of the names and contents of everything below root, except the folder without.
func digestTree(root, without string) (string, error) {
	sum := sha256.New()
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if path == without {
			return fs.SkipDir
		}
		if entry.Name() == "seen.json" { // status writes the newest commit here
			return nil
		}
		fmt.Fprintf(sum, "%q %v\n", strings.TrimPrefix(path, root), entry.Type())
		if !entry.Type().IsRegular() {
			return nil
		}
		text, err := system.ReadFile(path)
		fmt.Fprintf(sum, "%x\n", sha256.Sum256(text))
		return err
	})
	return hex.EncodeToString(sum.Sum(nil)), err
}

// requireWritableStore implements "takes-writes STORE": it fails unless LoopX would now write to that store (file,
// sqlite or nobody).
func (s *script) requireWritableStore(ts *testscript.TestScript, args []string) {
	if found := s.writableStore(); found != args[0] {
		ts.Fatalf("%s takes writes", found)
	}
}

// writableStore returns the store to which LoopX would write now, or "nobody". It is an independent implementation
// of the rule in docs/formats.md, and assumes that the stores are intact.
func (s *script) writableStore() string {
	there := func(path string) bool { _, err := os.Stat(path); return err == nil }
	const nobody = "nobody"
	text, err := system.ReadFile(s.place.Selector())
	switch {
	case !there(s.place.WriterFence()):
		return nobody
	case errors.Is(err, fs.ErrNotExist) && there(s.place.Journal()) && !there(s.place.Database()):
		return "file"
	}
	var selected struct {
		Schema   string `json:"schema_version"`
		Provider string `json:"provider"`
	}
	if json.Unmarshal(text, &selected) != nil || selected.Schema != "loopx_local_authority_provider_v0" {
		return nobody
	}
	place := map[string]string{"file": s.place.Journal(), "sqlite": s.place.Database()}[selected.Provider]
	if place == "" || !there(place) {
		return nobody
	}
	return selected.Provider
}

// saveOrCompareHistory implements "history". "history save" records the digest of the Goal's longest history, also
// in $HISTORY, and "history same" fails if that digest has changed.
func (s *script) saveOrCompareHistory(ts *testscript.TestScript, args []string) {
	var out bytes.Buffer
	s.l.Program(s.ctx, programEnvironment(ts), []string{"inspect"}, &out, io.Discard)
	var seen struct {
		Facts struct {
			Stores []struct {
				Transactions int
				Digest       string `json:"logical_digest"`
			}
		}
	}
	ts.Check(json.Unmarshal(out.Bytes(), &seen))
	longest, digest := 0, ""
	for _, store := range seen.Facts.Stores {
		if store.Transactions > longest {
			longest, digest = store.Transactions, store.Digest
		}
	}
	switch {
	case digest == "":
		ts.Fatalf("inspect shows no history")
	case args[0] == "save":
		s.savedHistory = digest
		ts.Setenv("HISTORY", digest)
	case s.savedHistory != digest:
		ts.Fatalf("the history is another")
	}
}

// writeHeadToFile implements "head FILE": it writes the Goal's current state to the file.
func (s *script) writeHeadToFile(ts *testscript.TestScript, args []string) {
	state, err := storeops.Query(s.ctx, s.l.Stores, s.writableStoreRef(), authority.History.Load)
	ts.Check(err)
	ts.Check(atomicfile.Replace(ts.MkAbs(args[0]), 0o600, state.Projection))
}

// commitFromFile implements "commit FILE": it commits the state in the file, as LoopX would.
func (s *script) commitFromFile(ts *testscript.TestScript, args []string) {
	projection, err := canonical.Append(nil, []byte(ts.ReadFile(args[0])))
	ts.Check(err)
	operation, err := s.l.Operation()
	ts.Check(err)
	store, err := s.l.Stores.Open(s.ctx, s.writableStoreRef())
	ts.Check(err)
	head, err := store.Load(s.ctx)
	if err == nil {
		_, err = store.Commit(s.ctx, authority.CommitRequest{Expected: head.Revision, OperationID: operation,
			Events: []byte("[]"), Projection: projection, Receipts: []byte("[]")})
	}
	ts.Check(errors.Join(err, store.Close()))
}

// writableStoreRef returns a reference, with write access, to the store that takes writes.
func (s *script) writableStoreRef() driver.Ref {
	return (&storeops.Goal{Place: s.place}).Ref(authority.Kind(s.writableStore()), driver.AccessWrite)
}
