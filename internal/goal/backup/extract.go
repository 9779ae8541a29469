package backup

import (
	"archive/tar"
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"syscall"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Contents says where the history of an extracted Goal is, and what was left out.
type Contents struct {
	// Archive is the path of a portable archive. If it is "", Kind is the kind of store whose files were staged.
	Archive string
	Kind    authority.Kind
	// Retained is the archive of commits from before a rollback to Markdown files, or nil. It is staged but not
	// yet verified.
	Retained *manifest.Archive
	// Omitted has a sentence for each thing of the Goal that is not staged, or not under its own name.
	Omitted []string
}

var errChanged = invalidBackupError("it changed while it was read")

// Extract copies what a Goal needs into an empty stage. It creates only regular files and folders, and syncs
// nothing. The owner's execute bit is the only permission taken from the backup.
func (f *File) Extract(ctx context.Context, g Goal, stage Stage) (Contents, error) {
	if f.Portable {
		return f.extractHistoryArchive(ctx, stage)
	}
	s, err := f.selectMembers(g, stage)
	if err == nil {
		err = s.checkSpace()
	}
	if err == nil {
		err = s.copyMembers(ctx)
	}
	if err != nil {
		return Contents{}, err
	}
	s.Omitted = s.omitted.forDisplay()
	return s.Contents, nil
}

// Check refuses what Extract would refuse on any system, and writes nothing.
func (f *File) Check(id string) error {
	g, err := f.Goal(id)
	if err != nil || f.Portable {
		return err
	}
	stage, err := NewStage(filepath.Join(filepath.VolumeName(f.Path)+string(filepath.Separator), "unused"), id)
	if err == nil {
		_, err = f.selectMembers(g, stage)
	}
	return err
}

// ReadStateFile returns a Goal's state file, or nil if the backup has none.
func (f *File) ReadStateFile(ctx context.Context, g Goal) (state []byte, err error) {
	name, _, err := f.findStateFile(g)
	if name == "" {
		return nil, err
	}
	enough := errors.New("the state file was read")
	err = f.eachMember(ctx, func(h *tar.Header, content io.Reader) (err error) {
		if stored, _ := normalizeName(h.Name); stored != f.members[name].stored {
			return nil
		}
		state, err = io.ReadAll(io.LimitReader(content, system.MaxState))
		return cmp.Or(err, enough)
	})
	if !errors.Is(err, enough) {
		return nil, cmp.Or(err, errChanged)
	}
	return state, nil
}

// ReadLastCursor returns the cursor that the header of a Goal's history states, or 0. It verifies nothing.
func (f *File) ReadLastCursor(ctx context.Context, id string) authority.Cursor {
	var header struct {
		Cursor authority.Cursor `json:"cursor,string"`
	}
	_ = f.eachMember(ctx, func(h *tar.Header, content io.Reader) error { // the result is only for advice
		if h.Name != captureFolder(id)+"/authority.jsonl" {
			return nil
		}
		return cmp.Or(json.NewDecoder(io.LimitReader(content, bufferSize)).Decode(&header), io.EOF)
	})
	return header.Cursor
}

// ReadOperations returns the operation ids of a Goal's commits in order, as far as they can be read.
func (f *File) ReadOperations(ctx context.Context, id string) (operations []string) {
	_ = f.eachMember(ctx, func(h *tar.Header, content io.Reader) error { // the restore reports a damaged file
		if h.Name != captureFolder(id)+"/authority.jsonl" {
			return nil
		}
		for lines := json.NewDecoder(content); ; {
			var line struct {
				OperationID string `json:"operation_id"`
			}
			if err := lines.Decode(&line); err != nil {
				return err
			}
			if line.OperationID != "" { // the header and the seal have none
				operations = append(operations, line.OperationID)
			}
		}
	})
	return operations
}

func (f *File) extractHistoryArchive(ctx context.Context, stage Stage) (Contents, error) {
	if f.spool == nil {
		return Contents{Archive: f.Path}, nil
	}
	to := filepath.Join(stage.Dir, "authority.jsonl")
	file, err := createFile(to, 0o600)
	if err != nil {
		return Contents{}, err
	}
	_, err = io.Copy(file, cancellableReader{ctx, io.NewSectionReader(f.spool, 0, f.size)})
	return Contents{Archive: to}, errors.Join(err, file.Close())
}

// checkSpace refuses members that would fill the disk. The new store needs room beside them.
func (s *selection) checkSpace() error {
	const block = 4096
	var need int64
	folders := map[[2]string]bool{}
	for _, file := range s.files {
		need += s.f.members[file.name].size + block
		for dir := path.Dir(file.rest); dir != "." && !folders[[2]string{file.dir, dir}]; dir = path.Dir(dir) {
			folders[[2]string{file.dir, dir}], need = true, need+block
			if len(folders) > maxFolders {
				return invalidBackupError("the Goal has more than %d folders", maxFolders)
			}
		}
	}
	free, err := system.FreeSpace(s.stage.Dir)
	if err == nil && uint64(2*need) > free {
		return failure.Refuse(failure.KindRefused, "no_space", "the Goal needs %s to be unpacked, and %s are free in %s",
			human.Size(2*need), human.Size(int64(free)), filepath.Dir(s.stage.Dir))
	}
	return err
}

// eachMember reads the backup again, and calls visit for each member.
func (f *File) eachMember(ctx context.Context, visit memberVisitor) error {
	if f.folder != "" {
		return f.eachInFolder(ctx, visit)
	}
	in, err := f.reopen()
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // the file was only read
	return f.eachInTar(ctx, bufio.NewReaderSize(cancellableReader{ctx, in}, bufferSize), visit)
}

// copyMembers writes the selected members to the stage. It fails if a member has changed since Open read it.
func (s *selection) copyMembers(ctx context.Context) error {
	pending := map[string][]stagedMember{}
	for _, file := range s.files {
		stored := s.f.members[file.name].stored
		pending[stored] = append(pending[stored], file)
	}
	enough, buffer := errors.New("every member was copied"), make([]byte, bufferSize)
	err := s.f.eachMember(ctx, func(h *tar.Header, content io.Reader) error {
		stored, _ := normalizeName(h.Name)
		files := pending[stored]
		if files == nil {
			return nil
		}
		if h.Size != s.f.members[files[0].name].size {
			return errChanged
		}
		first, err := s.stageFile(files[0], content, buffer)
		for _, further := range files[1:] {
			if err == nil {
				err = s.stageCopy(further, first, buffer)
			}
		}
		delete(pending, stored)
		if err == nil && len(pending) == 0 {
			return enough
		}
		return err
	})
	switch {
	case errors.Is(err, enough):
		return nil
	case err == nil:
		return errChanged
	}
	return err
}

// stageFile writes one member to the stage, and returns the file's path.
func (s *selection) stageFile(file stagedMember, content io.Reader, buffer []byte) (string, error) {
	out, err := s.createStagedFile(file)
	if err != nil {
		return "", err
	}
	m, sum := s.f.members[file.name], sha256.New()
	if _, err = io.CopyBuffer(out, io.TeeReader(content, sum), buffer); err == nil && authority.Digest(sum.Sum(nil)) != m.sha256 {
		err = errChanged
	}
	if m.modified.Unix() > 0 {
		_ = system.Touch(out.Fd(), m.modified) // the time is only informational
	}
	return out.Name(), errors.Join(err, out.Close())
}

// stageCopy stages a file whose content has been staged under another name.
func (s *selection) stageCopy(file stagedMember, from string, buffer []byte) error {
	content, err := system.Open(from)
	if err != nil {
		return err
	}
	defer content.Close()
	_, err = s.stageFile(file, content, buffer)
	return err
}

var (
	unportable   = regexp.MustCompile(`[^A-Za-z0-9._-]`)
	notOnWindows = regexp.MustCompile(`[\\:*?"<>|\x00-\x1f]`)
)

// createStagedFile creates a staged file under its original name. If this file system cannot hold that name, or treats
// it as equal to another, a user's file is renamed, and a file that LoopX looks up by name is refused.
func (s *selection) createStagedFile(file stagedMember) (*faultio.File, error) {
	err, mode := error(syscall.EINVAL), privateMode(s.f.members[file.name].executable)
	if rest := filepath.FromSlash(file.rest); filepath.IsLocal(rest) && (runtime.GOOS != "windows" || !notOnWindows.MatchString(file.rest)) {
		var out *faultio.File
		if out, err = createFile(filepath.Join(file.dir, rest), mode); err == nil {
			return out, nil
		}
	}
	if !slices.ContainsFunc([]error{fs.ErrExist, syscall.ENOTDIR, syscall.EINVAL, syscall.EILSEQ, syscall.ENAMETOOLONG}, func(cause error) bool { return errors.Is(err, cause) }) {
		return nil, err
	}
	if file.exact {
		return nil, wrongFormatError(
			fmt.Sprintf("this file system cannot hold the name of the member %q, or takes it for another", truncateName(file.name)),
			"restore the backup on a system like the one that wrote it")
	}
	const longest = 100
	base := unportable.ReplaceAllString(path.Base(file.rest), "_")
	renamed := "renamed-" + authority.DigestOf([]byte(file.rest)).String()[:8] + "-" + base[max(0, len(base)-longest):]
	s.omitted.add("%s is restored as %s, since this file system cannot hold its name or takes it for another", quotePath(file.rest), renamed)
	return createFile(filepath.Join(file.dir, renamed), mode)
}

func createFile(path string, mode fs.FileMode) (*faultio.File, error) {
	if err := faultio.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	return faultio.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL|system.NoFollow, mode)
}
