package faultio

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// op is the kind of an effect, as named in LM_FAULT_OP and in a trace.
type op string

const (
	opCreate   op = "create"
	opTruncate op = "truncate"
	opWrite    op = "write"
	opSync     op = "sync"
	opRename   op = "rename"
	opRemove   op = "remove"
	opMkdir    op = "mkdir"
	opSyncDir  op = "syncdir"
	opLink     op = "link"
	opChmod    op = "chmod"
	opCommit   op = "commit"
)

// OpenFile wraps os.OpenFile. It counts as the effect "create" with O_CREATE, otherwise as "truncate" with
// O_TRUNC, and otherwise is not counted. A new file inherits the access of its folder; see Inherit.
func OpenFile(path string, flag int, perm fs.FileMode) (*File, error) {
	var file *os.File
	open := func() (err error) {
		file, err = system.OpenFile(path, flag, perm)
		if err == nil && flag&os.O_CREATE != 0 {
			err = inheritAccess(file, perm)
		}
		return err
	}
	var err error
	switch {
	case flag&os.O_CREATE != 0:
		err = performEffect(opCreate, path, open)
	case flag&os.O_TRUNC != 0:
		err = performEffect(opTruncate, path, open)
	default:
		err = open()
	}
	if err != nil {
		if file != nil {
			err = closeAndJoin(file, err)
		}
		return nil, err
	}
	return &File{file: file}, nil
}

// Rename wraps os.Rename, and replaces an existing destination.
func Rename(from, to string) error {
	return performEffect(opRename, from+" -> "+to, func() error { return system.Rename(from, to) })
}

// RenameNoReplace wraps system.RenameNoReplace, and fails with fs.ErrExist if the destination exists.
func RenameNoReplace(from, to string) error {
	return performEffect(opRename, from+" -> "+to, func() error { return system.RenameNoReplace(from, to) })
}

// Remove wraps os.Remove.
func Remove(path string) error {
	return performEffect(opRemove, path, func() error { return system.Remove(path) })
}

// RemoveAll wraps os.RemoveAll, and counts as one effect. Use it only for folders that this program created for
// itself; nothing else may be removed without being examined.
func RemoveAll(path string) error {
	return performEffect(opRemove, path, func() error { return system.RemoveAll(path) })
}

// Mkdir wraps os.Mkdir. The new folder inherits the access of its parent; see Inherit.
func Mkdir(path string, perm fs.FileMode) error {
	return performEffect(opMkdir, path, func() error { return mkdir(path, perm) })
}

// MkdirAll is like os.MkdirAll, and counts as one effect. Unlike atomicfile.MkdirAll, it syncs nothing. New
// folders inherit access as with Mkdir.
func MkdirAll(path string, perm fs.FileMode) error {
	return performEffect(opMkdir, path, func() error { return mkdirAll(path, perm) })
}

func mkdir(path string, perm fs.FileMode) error {
	if err := os.Mkdir(path, perm); err != nil {
		return err
	}
	return Inherit(path, perm)
}

func mkdirAll(path string, perm fs.FileMode) error {
	info, err := os.Stat(path)
	switch {
	case err == nil && info.IsDir():
		return nil
	case err == nil:
		return &fs.PathError{Op: "mkdir", Path: path, Err: syscall.ENOTDIR}
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if err := mkdirAll(filepath.Dir(path), perm); err != nil {
		return err
	}
	if err := mkdir(path, perm); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// Link wraps os.Link: it creates a hard link, and fails with fs.ErrExist if the destination exists.
func Link(from, to string) error {
	return performEffect(opLink, from+" -> "+to, func() error { return os.Link(from, to) })
}

// SyncDir makes the names in a directory durable: a rename or a new file is not
// safe against power loss before its directory is synced.
func SyncDir(path string) error {
	return performEffect(opSyncDir, path, func() error { return system.SyncDir(path) })
}

// Commit performs the COMMIT of a database transaction; label names it in a trace.
func Commit(label string, commit func() error) error {
	return performEffect(opCommit, label, commit)
}

// Network returns the name of the network file system that an existing path is on, or "" for a local one.
func Network(path string) (string, error) {
	if faked, ok := fakeFSType(); ok {
		return system.NetworkType(faked), nil
	}
	return system.Network(path)
}
