package evidence

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// File is one file of a bundle.
type File struct {
	Name    string // relative, with slashes
	Content []byte
}

// NotEmptyError is returned when the output folder is not empty.
type NotEmptyError struct{ Found string }

// Error names what was found.
func (e *NotEmptyError) Error() string {
	return "the folder is not empty: it holds " + e.Found + "; nothing was written"
}

// Write writes a bundle into an empty or missing folder, and verifies it there. It writes nothing if any file
// contains private data. The index is written last, so that a crash never leaves something that verifies.
func Write(dir, goal string, at time.Time, files []File, private Private) (Index, error) {
	for _, f := range files {
		if err := private.Scan(f.Name, f.Content); err != nil {
			return Index{}, err
		}
	}
	if err := checkFolderEmpty(dir); err != nil {
		return Index{}, err
	}
	files = slices.SortedFunc(slices.Values(files), func(a, b File) int { return strings.Compare(a.Name, b.Name) })
	index, err := newIndex(goal, at, files)
	if err != nil {
		return index, err
	}
	text, err := index.encode()
	if err != nil {
		return index, err
	}
	for _, f := range append(files, File{indexName, text}) {
		to := filepath.Join(dir, filepath.FromSlash(f.Name))
		if err := atomicfile.MkdirAll(filepath.Dir(to), 0o700); err != nil {
			return index, err
		}
		if err := atomicfile.Create(to, 0o600, f.Content); err != nil {
			return index, err
		}
	}
	checked, err := Verify(dir)
	return checked.Index, err
}

func checkFolderEmpty(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if len(entries) > 0 {
		return &NotEmptyError{entries[0].Name()}
	}
	return err
}

// Checked is the result of verifying a bundle.
type Checked struct {
	Index Index
	Bytes int64
	// Steps counts the steps of the manifests whose chains were recomputed.
	Steps int
	// Rehearsal is the result of the rehearsal in the bundle, empty without one.
	Rehearsal Result
	// Checklist has no items in a bundle of a release before 0.10.0.
	Checklist Checklist
}

// Verify checks a bundle using only its own files. It checks each file's bytes, missing and extra files, the
// manifests' chains of steps, that the derived documents match the manifest, and that nothing private is included.
// It reports an invalid bundle as a *BundleError or a *PrivateError. If dir is no bundle at all, such as an archive
// of one, the *BundleError also matches fs.ErrNotExist.
func Verify(dir string) (Checked, error) {
	if real, err := filepath.EvalSymlinks(dir); err == nil {
		dir = real // follow a link to the bundle; a missing folder is reported below
	}
	text, index, err := loadIndex(dir)
	if invalid, is := errors.AsType[*BundleError](err); is && !hasFilesOfBundle(dir) {
		invalid.isNoBundle = true
	}
	if err != nil {
		return Checked{}, err
	}
	checked := Checked{Index: index}
	there, err := listFiles(dir)
	if err != nil {
		return checked, err
	}
	var files []File
	for _, entry := range index.Entries {
		if !there[entry.Name] || strings.HasSuffix(entry.Name, "/") {
			return checked, &BundleError{File: entry.Name, Detail: "it is missing"}
		}
		for name := entry.Name; name != "./"; name = path.Dir(strings.TrimSuffix(name, "/")) + "/" {
			delete(there, name) // also removes the file's parent folders
		}
		content, err := system.ReadFile(filepath.Join(dir, filepath.FromSlash(entry.Name)))
		if err != nil {
			return checked, err
		}
		if int64(len(content)) != entry.Size || authority.DigestOf(content) != entry.SHA256 {
			return checked, &BundleError{File: entry.Name, Detail: "its bytes are not those of the index"}
		}
		files = append(files, File{entry.Name, content})
		checked.Bytes += entry.Size
	}
	if len(there) > 0 { // name a file rather than the folder that contains it
		extra := slices.Max(slices.Collect(maps.Keys(there)))
		return checked, &BundleError{File: extra, Detail: "the index does not list it"}
	}
	for _, f := range append(files, File{indexName, text}) {
		if err := (Private{}).Scan(f.Name, f.Content); err != nil {
			return checked, err
		}
	}
	return checked, checked.verifyContents(files)
}

// hasFilesOfBundle ignores the manifest and the page, whose names are common elsewhere.
func hasFilesOfBundle(dir string) bool {
	return slices.ContainsFunc([]string{fileEnvironment, fileRehearsal, fileOutcomes}, func(name string) bool {
		_, err := os.Lstat(filepath.Join(dir, name))
		return err == nil
	})
}

func loadIndex(dir string) (text []byte, index Index, err error) {
	text, err = system.ReadFile(filepath.Join(dir, indexName))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = &BundleError{File: indexName, Detail: "it is missing"}
	case errors.Is(err, syscall.ENOTDIR):
		err = &BundleError{File: indexName, Detail: "it is missing: a file was named where a bundle is a folder"}
	}
	if err == nil {
		index, err = parseIndex(text)
	}
	return text, index, err
}

// listFiles lists the files below dir, except the index, and the folders with a trailing slash. It rejects
// anything else, such as a symbolic link.
func listFiles(dir string) (map[string]bool, error) {
	found := map[string]bool{}
	err := filepath.WalkDir(dir, func(at string, entry fs.DirEntry, err error) error {
		if err != nil || at == dir {
			return err
		}
		name, err := filepath.Rel(dir, at)
		if err != nil {
			return err
		}
		name = filepath.ToSlash(name)
		switch {
		case entry.IsDir():
			found[name+"/"] = true
		case !entry.Type().IsRegular():
			return &BundleError{File: name, Detail: "it is no plain file"}
		case name != indexName:
			found[name] = true
		}
		return nil
	})
	return found, err
}
