package faultio

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// op is the kind of an effect, as LM_FAULT_OP and a trace spell it.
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

// OpenFile is os.OpenFile. With O_CREATE it is the effect "create", otherwise
// with O_TRUNC "truncate", otherwise none. A new file gets the access its folder
// grants; see Inherit.
func OpenFile(path string, flag int, perm fs.FileMode) (*File, error) {
	var file *os.File
	open := func() (err error) {
		file, err = system.OpenFile(path, flag, perm)
		if err == nil && flag&os.O_CREATE != 0 {
			err = inheritAccess(file)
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

// Rename is os.Rename: to is replaced when it is there.
func Rename(from, to string) error {
	return performEffect(opRename, from+" -> "+to, func() error { return system.Rename(from, to) })
}

// RenameNoReplace is system.RenameNoReplace: it fails with fs.ErrExist when to is there.
func RenameNoReplace(from, to string) error {
	return performEffect(opRename, from+" -> "+to, func() error { return system.RenameNoReplace(from, to) })
}

// Remove is os.Remove.
func Remove(path string) error {
	return performEffect(opRemove, path, func() error { return system.Remove(path) })
}

// RemoveAll is os.RemoveAll, as one effect. It is meant for folders this tool
// made for itself; nothing else may be removed unseen.
func RemoveAll(path string) error {
	return performEffect(opRemove, path, func() error { return system.RemoveAll(path) })
}

// Mkdir is os.Mkdir. The folder gets the access that the one above it grants; see Inherit.
func Mkdir(path string, perm fs.FileMode) error {
	return performEffect(opMkdir, path, func() error { return mkdir(path, perm) })
}

// MkdirAll is os.MkdirAll, as one effect. Nothing is synced; atomicfile.MkdirAll does
// that. New folders are as those of Mkdir.
func MkdirAll(path string, perm fs.FileMode) error {
	return performEffect(opMkdir, path, func() error { return mkdirAll(path, perm) })
}

func mkdir(path string, perm fs.FileMode) error {
	if err := os.Mkdir(path, perm); err != nil {
		return err
	}
	return Inherit(path)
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

// Link is os.Link: to becomes a second name of from, and fails with fs.ErrExist
// when it is there.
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

// Network names the network file system that an existing path is on, and is empty for a local
// one.
func Network(path string) (string, error) {
	if faked, ok := fakeFSType(); ok {
		return system.NetworkType(faked), nil
	}
	return system.Network(path)
}
