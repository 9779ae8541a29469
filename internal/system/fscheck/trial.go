// Package fscheck tests whether a Goal's file system supports the locks and renames that a migration relies on. The
// test runs before the Goal is changed.
package fscheck

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// Variable is an environment variable. Set to 1, it enables the trial in builds for crash tests, and makes the
// lock test use a second process on Linux too.
const Variable = "LOOPX_MIGRATE_TRIAL"

// Error names the check that failed.
type Error struct {
	Check string
	Err   error
}

// Error returns the check and its cause.
func (e *Error) Error() string { return e.Check + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

var passedFolders sync.Map // the folders in which the trial has passed

// Ensure runs the trial in dir, once per process. The caller holds a lock that
// keeps other trials out of dir.
func Ensure(ctx context.Context, dir string) error {
	// Crash tests count file operations. Skip the trial there, because its operations do not affect a Goal.
	if _, done := passedFolders.Load(dir); done || faultio.Enabled && os.Getenv(Variable) != "1" {
		return nil
	}
	if err := runChecks(ctx, filepath.Join(dir, "trial")); err != nil {
		return err
	}
	passedFolders.Store(dir, true)
	return nil
}

func runChecks(ctx context.Context, dir string) error {
	if err := errors.Join(faultio.RemoveAll(dir), faultio.Mkdir(dir, 0o700)); err != nil {
		return err
	}
	defer func() { _ = faultio.RemoveAll(dir) }() // the next trial removes what is left
	a, b, c := filepath.Join(dir, "a"), filepath.Join(dir, "b"), filepath.Join(dir, "c")
	if err := errors.Join(createNamedFile(a), createNamedFile(b)); err != nil {
		return err
	}
	for _, check := range []struct {
		name string
		run  func() error
	}{
		{"lock exclusion", func() error { return checkLockExclusion(ctx, filepath.Join(dir, "locked")) }},
		{"exclusive creation", func() error { return requireExistsError(createNamedFile(a)) }},
		{"exclusive publication", func() error {
			return errors.Join(requireExistsError(atomicfile.Create(b, 0o600, nil)), requireContent(b, "b"))
		}},
		{"rename without replacement", func() error {
			return errors.Join(requireExistsError(faultio.RenameNoReplace(a, b)), requireContent(b, "b"), faultio.RenameNoReplace(a, c))
		}},
		{"rename with replacement", func() error { return errors.Join(faultio.Rename(c, b), requireContent(b, "a")) }},
		{"directory flush", func() error { return faultio.SyncDir(dir) }},
	} {
		err := check.run()
		if ctx.Err() != nil {
			return ctx.Err()
		} else if _, reported := errors.AsType[syscall.Errno](err); reported && !system.Unsupported(err) {
			return err // an I/O error does not show that the file system lacks the feature
		} else if err != nil {
			return &Error{check.name, err}
		}
	}
	return nil
}

// Move tests whether a store can be moved between two folders, by creating them and renaming a temporary file from
// one to the other. The caller holds a lock that keeps others from using name.
func Move(from, to, name string) error {
	source, target := filepath.Join(from, name+".tmp-trial"), filepath.Join(to, name+".tmp-tried")
	for _, path := range []string{source, target} {
		if err := atomicfile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		if err := removeLeftover(path); err != nil { // left by a killed trial
			return err
		}
	}
	err := createNamedFile(source)
	if err == nil {
		err = faultio.RenameNoReplace(source, target)
	}
	return errors.Join(err, removeLeftover(source), removeLeftover(target))
}

func removeLeftover(path string) error {
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return faultio.Remove(path)
}

// createNamedFile makes a file that contains its own name.
func createNamedFile(path string) error {
	file, err := faultio.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write([]byte(filepath.Base(path)))
	return errors.Join(err, file.Close())
}

func requireExistsError(err error) error {
	switch {
	case err == nil:
		return errors.New("an existing file was overwritten")
	case errors.Is(err, fs.ErrExist):
		return nil
	}
	return err
}

func requireContent(path, want string) error {
	text, err := system.ReadFile(path)
	if err == nil && string(text) != want {
		return fmt.Errorf("read back %q instead of %q", text, want)
	}
	return err
}
