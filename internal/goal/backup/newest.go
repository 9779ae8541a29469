package backup

import (
	"archive/tar"
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// DateLayout is the time, in UTC, in the name that export gives a file in a folder.
const DateLayout = "-2006-01-02T150405Z"

var datedName = regexp.MustCompile(`^(.+)(-\d{4}-\d\d-\d\dT\d{6}Z)-[0-9a-f]{6}\.tar\.gz$`)

// Choice is the backup that Newest has chosen for one Goal.
type Choice struct {
	GoalID string
	// Path is the newest file that is not a hand-over, or "" if there is none. If that file cannot be read, File
	// is nil and Err says why.
	Path string
	File *File
	Err  error
	// HandOver is the path of a later hand-over, or "". The Goal may be live where that was restored.
	HandOver string
	// OtherProject is set if the folder has an earlier backup with the same Goal id from another project, and
	// names that project. OtherFile is the newest such backup.
	OtherProject, OtherFile string
	// Misdated is the path of the Goal's newest file if it is dated in the future, and another is not. Hidden is then
	// the newest of those others, which may have been written later.
	Misdated, Hidden string
	// Earlier has the paths of the same project's other backups, newest first.
	Earlier []string
}

// listedBackup is one Goal in one backup file of a folder.
type listedBackup struct {
	path, id, project string
	written, modified time.Time
}

// IsCollection reports whether a path is a folder of backup files, as opposed to one unpacked backup.
func IsCollection(dir string) bool {
	if info, err := os.Stat(dir); err != nil || !info.IsDir() || pathname.Exists(filepath.Join(dir, manifestName)) {
		return false
	}
	entries, _ := os.ReadDir(dir) // Open reports the error
	return slices.ContainsFunc(entries, isTarGzFile)
}

func isTarGzFile(entry os.DirEntry) bool {
	return !entry.IsDir() && !strings.HasPrefix(entry.Name(), ".") && strings.HasSuffix(entry.Name(), ".tar.gz")
}

// Newest finds each Goal's newest backup in a folder, by the time that the file states. It never skips a damaged
// backup in favour of an older one. ignored has a sentence for each file whose Goal cannot be determined.
func Newest(ctx context.Context, dir string) (choices []Choice, ignored []string, err error) {
	ids, ignored, err := ListGoals(ctx, dir)
	if err == nil && len(ids) == 0 {
		err = NoReadableBackupError(ignored)
	}
	if err != nil {
		return nil, nil, err
	}
	for _, id := range ids {
		choices = append(choices, NewestOf(ctx, dir, id))
	}
	return choices, ignored, ctx.Err()
}

// NoReadableBackupError refuses a folder all of whose files are ignored.
func NoReadableBackupError(ignored []string) error {
	return failure.Refuse(failure.KindRefused, "backup_invalid", "the folder has no backup that can be read: %s",
		strings.Join(ignored[:min(len(ignored), 3)], "; ")).
		WithRemedy("give another folder, or one of its files to see what is wrong with that")
}

// ListGoals returns the ids of the Goals that have a backup in a folder, and what [Newest] ignores there.
func ListGoals(ctx context.Context, dir string) (ids, ignored []string, err error) {
	listed, err := listFolder(ctx, dir)
	return slices.Sorted(maps.Keys(listed.byGoal)), slices.Clone(listed.ignored), err
}

// NewestOf is [Newest] for one Goal. If the Goal has no backup, the choice has only its id.
func NewestOf(ctx context.Context, dir, id string) Choice {
	listed, err := listFolder(ctx, dir)
	if len(listed.byGoal[id]) == 0 {
		return Choice{GoalID: id, Err: err}
	}
	return chooseNewest(ctx, slices.Clone(listed.byGoal[id]))
}

type listedFolder struct {
	byGoal  map[string][]listedBackup
	ignored []string
}

func listFolder(ctx context.Context, dir string) (listedFolder, error) {
	cache := &pipesFromContext(ctx).listed
	if listed, isKnown := cache.Load(dir); isKnown {
		return listed.(listedFolder), nil
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return listedFolder{}, unreadableError(err)
	}
	listed := listedFolder{byGoal: map[string][]listedBackup{}}
	for _, entry := range slices.DeleteFunc(entries, func(entry os.DirEntry) bool { return !isTarGzFile(entry) }) {
		goals, err := readGoalsOfFile(ctx, filepath.Join(dir, entry.Name()))
		if err != nil {
			cause := failure.AsRefusal(err).Sentence
			listed.ignored = append(listed.ignored, quotePath(entry.Name())+" is passed over: "+cause)
		}
		for _, goal := range goals {
			if info, err := entry.Info(); err == nil {
				goal.modified = info.ModTime() // breaks ties, since a backup states only whole seconds
			}
			listed.byGoal[goal.id] = append(listed.byGoal[goal.id], goal)
		}
	}
	if ctx.Err() != nil {
		return listedFolder{}, ctx.Err()
	}
	cache.Store(dir, listed)
	return listed, nil
}

func compareNewestFirst(a, b listedBackup) int {
	return cmp.Or(b.written.Compare(a.written), b.modified.Compare(a.modified), strings.Compare(b.path, a.path))
}

// ExportsBeside lists, newest first, the other files of a Goal that export has written to this file's folder. It
// leaves out those of another project.
func (f *File) ExportsBeside(ctx context.Context, g Goal) (paths []string) {
	if f.spool != nil {
		return nil
	}
	var files []listedBackup
	entries, _ := os.ReadDir(filepath.Dir(f.Path)) // the result is only for advice
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil || !isTarGzFile(entry) || entry.Name() == filepath.Base(f.Path) {
			continue
		}
		other, is := peekExport(ctx, filepath.Join(filepath.Dir(f.Path), entry.Name()))
		if is && other.id == g.ID && (g.Entry == nil || other.project == g.Entry.Text("repo")) {
			other.modified = info.ModTime()
			files = append(files, other)
		}
	}
	slices.SortFunc(files, compareNewestFirst)
	for _, file := range files {
		paths = append(paths, file.path)
	}
	return paths
}

// clockTolerance is how far the clock of the machine that wrote a backup may be ahead of this one.
const clockTolerance = 5 * time.Minute

func chooseNewest(ctx context.Context, files []listedBackup) Choice {
	slices.SortFunc(files, compareNewestFirst)
	c := Choice{GoalID: files[0].id}
	if i := slices.IndexFunc(files, func(l listedBackup) bool { return time.Until(l.written) <= clockTolerance }); i > 0 {
		c.Misdated = files[0].path
		c.Hidden = files[i].path
	}
	for i, newest := range files {
		file, err := Open(ctx, newest.path)
		if err == nil && file.HandOver {
			c.HandOver = cmp.Or(c.HandOver, newest.path)
			continue
		}
		c.Path, c.File = newest.path, file
		if err != nil {
			refusal := *failure.AsRefusal(err)
			refusal.Sentence = filepath.Base(newest.path) + ": " + refusal.Sentence
			c.Err = &refusal
			if i+1 < len(files) {
				refusal.Sentence += "; the one before it is " + files[i+1].path
			}
		}
		if j := slices.IndexFunc(files[i:], func(l listedBackup) bool { return l.project != "" && l.project != newest.project }); j >= 0 && err == nil {
			c.OtherProject, c.OtherFile = files[i+j].project, files[i+j].path
		}
		for _, earlier := range files[i+1:] {
			if earlier.project == newest.project {
				c.Earlier = append(c.Earlier, earlier.path)
			}
		}
		break
	}
	return c
}

// readGoalsOfFile returns the Goals in a backup. It reads only the beginning of a file that export wrote, since a
// folder may hold a year of nightly backups.
func readGoalsOfFile(ctx context.Context, path string) (goals []listedBackup, err error) {
	if first, is := peekExport(ctx, path); is {
		return []listedBackup{first}, nil
	}
	file, err := Open(ctx, path)
	if named := datedName.FindStringSubmatch(filepath.Base(path)); err != nil && named != nil {
		written, _ := time.Parse(DateLayout, named[2]) // an invalid date sorts as the oldest
		return []listedBackup{{path: path, id: named[1], written: written}}, nil
	} else if err != nil {
		return nil, err
	}
	written, _ := time.Parse(time.RFC3339, file.Created) // a file without a time sorts as the oldest
	for _, id := range file.IDs {
		goal, _ := file.Goal(id) // the Goal's restore reports the error
		goals = append(goals, listedBackup{path: path, id: id, project: goal.Project, written: written})
	}
	return goals, nil
}

// peekExport reads the first member of a file that Write has written: the Goal's registry, with the time of the backup.
func peekExport(ctx context.Context, path string) (first listedBackup, is bool) {
	file, err := system.Open(path)
	if err != nil {
		return first, false
	}
	defer file.Close()
	_ = new(File).eachInTar(ctx, bufio.NewReader(file), func(h *tar.Header, content io.Reader) error { // Open reports any defect
		text, _ := io.ReadAll(io.LimitReader(content, maxRegistry))
		r, _ := registry.Parse(text)
		if ids := r.IDs(); len(ids) == 1 && h.Name == registryMember(ids[0]) {
			first, is = listedBackup{path: path, id: ids[0], project: r.Entry(ids[0]).Text("repo"), written: h.ModTime}, true
		}
		return errors.New("the first member was read")
	})
	return first, is
}

// DescribeLaterHandOver explains why a Goal's newest backup in a folder is not restored automatically: a
// later file is a hand-over. It returns "" if there is no such file.
func DescribeLaterHandOver(c Choice) string {
	if c.HandOver == "" {
		return ""
	}
	return "its newest file is a hand-over, so it may be live on another machine; only if it is not, restore " + c.HandOver
}
