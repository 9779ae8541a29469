package backup

import (
	"archive/tar"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// openFolder reads a backup that was unpacked into dir, or into the only folder in it that has a manifest.
func openFolder(ctx context.Context, dir string) (f *File, err error) {
	f = &File{Path: dir}
	f.folder, err = findUnpackedBackup(dir)
	found := cmp.Or(f.folder, dir)
	if isEvidence(func(name string) bool { return pathname.Exists(filepath.Join(found, name)) }) {
		verify := cmdline.Shell([]string{"loopx-migrate", "evidence", "verify", found})
		return nil, evidenceError("to check it, run `" + verify + "`")
	}
	if err != nil {
		return nil, err
	}
	text, err := system.ReadAtMost(filepath.Join(f.folder, manifestName), maxManifest)
	if err != nil {
		return nil, unreadableError(err)
	}
	m, err := parseManifest(text)
	if err != nil {
		return nil, err
	}
	f.topEntries = m.topFolders() // the folder may contain unrelated files, as Downloads does
	if err := f.scanMembers(func(visit memberVisitor) error { return f.eachInFolder(ctx, visit) }); err != nil {
		return nil, err
	}
	sum := sha256.New()
	for _, name := range f.names {
		fmt.Fprintf(sum, "%s %q\n", f.members[name].sha256, name)
	}
	sum.Sum(f.SHA256[:0])
	return f, nil
}

func findUnpackedBackup(dir string) (string, error) {
	if pathname.Exists(filepath.Join(dir, manifestName)) {
		return dir, nil
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", unreadableError(err)
	}
	var unpacked, packed, collections []string
	for _, entry := range entries {
		switch name := entry.Name(); {
		case strings.HasPrefix(name, "."):
		case entry.IsDir() && pathname.Exists(filepath.Join(dir, name, manifestName)):
			unpacked = append(unpacked, name)
		case strings.HasSuffix(name, ".tar.gz"):
			packed = append(packed, name)
		case entry.IsDir() && hasRestorableFile(filepath.Join(dir, name)):
			collections = append(collections, name)
		}
	}
	if len(unpacked) == 1 && len(packed) == 0 {
		return filepath.Join(dir, unpacked[0]), nil
	}
	if found := append(unpacked, packed...); len(found) > 0 {
		return "", wrongFormatError("the folder is not itself a backup",
			"give one of those in it, such as "+filepath.Join(dir, found[len(found)-1]))
	}
	if len(collections) > 0 {
		return "", failure.Refuse(failure.KindRefused, "backup_invalid", "the folder has no backup, but one below it has").
			WithRemedy("give " + filepath.Join(dir, collections[0]))
	}
	cause := "no file in it ends in .tar.gz"
	if len(entries) == 0 {
		cause = "it is empty"
	} else if slices.ContainsFunc(entries, fs.DirEntry.IsDir) { // as an unpacked backup has
		cause += ", and it lacks the " + manifestName + " of an unpacked one"
	}
	return "", failure.Refuse(failure.KindRefused, "backup_invalid", "the folder has no backup: %s", cause).
		WithRemedy("give a backup file or another folder. If a job should have written backups here, check its log")
}

// hasRestorableFile reports whether a folder has a file that is named as a backup or a local copy.
func hasRestorableFile(dir string) bool {
	return IsCollection(dir) || len(pathname.Glob(dir, "authority-*.sqlite")) > 0
}

// eachInFolder visits the files of an unpacked backup as if they were tar members. It follows no link.
func (f *File) eachInFolder(ctx context.Context, visit memberVisitor) error {
	entries, err := os.ReadDir(f.folder)
	if err != nil {
		return unreadableError(err)
	}
	for _, top := range entries {
		if !slices.Contains(f.topEntries, top.Name()) {
			continue
		}
		err := filepath.WalkDir(filepath.Join(f.folder, top.Name()), func(path string, entry fs.DirEntry, err error) error {
			if err != nil {
				return unreadableError(err)
			}
			return f.visitFile(ctx, path, entry, visit)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (f *File) visitFile(ctx context.Context, path string, entry fs.DirEntry, visit memberVisitor) error {
	name, errName := filepath.Rel(f.folder, path)
	info, errInfo := entry.Info()
	if err := errors.Join(errName, errInfo); err != nil {
		return unreadableError(err)
	}
	h := &tar.Header{Name: filepath.ToSlash(name), Typeflag: tar.TypeSymlink, ModTime: info.ModTime(), Mode: int64(info.Mode().Perm())}
	if info.IsDir() {
		h.Typeflag = tar.TypeDir
	}
	if !info.Mode().IsRegular() {
		return visit(h, memberReader{ctx, strings.NewReader("")})
	}
	file, err := system.Open(path)
	if err != nil {
		return unreadableError(err)
	}
	defer file.Close()
	if opened, err := file.Stat(); err != nil || !os.SameFile(info, opened) {
		return errChanged
	}
	h.Typeflag, h.Size = tar.TypeReg, info.Size()
	return visit(h, memberReader{ctx, io.LimitReader(file, h.Size)})
}
