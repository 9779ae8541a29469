// Package demogoal makes disposable copies of Goals that are built into the program.
package demogoal

import (
	"context"
	"embed"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// ID is the id of the sample Goal that the function Markdown returns.
const ID = "shop"

//go:embed all:testdata
var files embed.FS

// Markdown returns the files of a sample project, as LoopX 1.2.0 wrote them for the commands bootstrap,
// register-agent and twice todo add.
func Markdown() (fs.FS, error) { return fs.Sub(files, "testdata") }

// Temporary copies a Goal to a new temporary folder, which the caller removes, also after an error.
func Temporary(open func() (fs.FS, error)) (dir string, err error) {
	if dir, err = os.MkdirTemp("", "loopx-migrate-demo-"); err != nil {
		return "", err
	}
	if dir, err = filepath.EvalSymlinks(dir); err != nil {
		return "", err
	}
	return dir, Unpack(open, dir)
}

// Unpack copies a Goal into a folder, and replaces the path placeholders in its files.
func Unpack(open func() (fs.FS, error), dir string) error {
	places := strings.NewReplacer("@GOAL@", filepath.ToSlash(dir), "@RUNTIME_SHA256@", authority.DigestOf([]byte(filepath.Join(dir, "runtime"))).String())
	goal, err := open()
	if err != nil {
		return err
	}
	return fs.WalkDir(goal, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		to := filepath.Join(dir, filepath.FromSlash(path))
		if entry.IsDir() {
			return faultio.MkdirAll(to, 0o700)
		}
		text, err := fs.ReadFile(goal, path)
		if err != nil {
			return err
		}
		return atomicfile.Create(to, 0o600, []byte(places.Replace(string(text))))
	})
}

// AddTodo commits a new Todo to a store, as an agent's LoopX would.
func AddTodo(ctx context.Context, stores driver.Drivers, ref driver.Ref, text string) (err error) {
	store, err := stores.Open(ctx, ref)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	agents := coordination.Authority{Store: store, Clock: time.Now}
	done := agents.Apply(ctx, coordination.Envelope{OperationID: "demo-todo", GoalID: ref.Goal,
		Actor: coordination.Actor{AgentID: "agent-north", DeviceID: "demo"},
		Command: coordination.Command{Type: coordination.CreateTodo, TodoID: "todo_demo",
			Set: canonical.Map{"role": canonical.AppendString(nil, "agent"), "text": canonical.AppendString(nil, text)}}})
	if done.Refusal != nil {
		return done.Refusal
	}
	return nil
}
