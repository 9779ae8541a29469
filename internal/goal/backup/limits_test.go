package backup

import (
	"archive/tar"
	"bufio"
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
)

const eventsOfShop = "runtime-root/goals/shop/rollout-event-log.jsonl"

func expectRefusal(t *testing.T, err error, reason, says string) {
	t.Helper()
	if err == nil || failure.AsRefusal(err).Reason != reason || !strings.Contains(err.Error(), says) {
		t.Errorf("got %v, want %s with %q", err, reason, says)
	}
}

// extractAfter opens a backup, calls meanwhile, and extracts a Goal. It returns the stage's folder.
func extractAfter(t *testing.T, all backuptest.Members, id string, meanwhile func(*File)) (string, error) {
	t.Helper()
	path, dir := filepath.Join(t.TempDir(), "backup.tar"), t.TempDir()
	require.NoError(t, os.WriteFile(path, all.Tar(t), 0o600))
	file, err := Open(t.Context(), path)
	if err != nil {
		return dir, err
	}
	goal, err := file.Goal(id)
	if err != nil {
		return dir, err
	}
	stage, err := NewStage(dir, id)
	require.NoError(t, err)
	meanwhile(file)
	_, err = file.Extract(t.Context(), goal, stage)
	return dir, err
}

func expectEmpty(t *testing.T, dir string) {
	t.Helper()
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the stage has %v: %v", left, err)
	}
}

func TestOversizedOrIncompleteGoalsAreNotStaged(t *testing.T) {
	t.Parallel()
	all := backuptest.Unchecked(t, backuptest.State)
	var deep backuptest.Members
	for i := range 2000 {
		deep = append(deep, backuptest.File("runtime-root/goals/shop/"+strconv.Itoa(i)+strings.Repeat("/a", 51), ""))
	}
	withOwnPart := func(fields string) backuptest.Members {
		return all.Replace("manifest.json", `"ok":true`, `"loopx_migrate":{"schema_version":"loopx_migrate_backup_v2"`+fields+"}")
	}
	journal := "runtime-root/agent-preferences/" + authority.GoalHash("ana") + "/authority-store-" + authority.GoalHash16("preferences") + ".json"
	for name, c := range map[string]struct {
		members          backuptest.Members
		id, reason, says string
	}{
		"folders": {all.With(deep...), "shop", "backup_invalid", "more than 100000 folders"},
		"registry entry": {all.Replace("registry", `"id": "shop"`, `"id": "shop", "note": "`+strings.Repeat("x", 1<<20)+`"`),
			"shop", "backup_invalid", "entry exceeds 1 MiB"},
		"state file": {all.Without("project/").Replace("active-state", "make%20test", strings.Repeat("x", 16<<20)),
			"shop", "backup_invalid", "state file exceeds 16 MiB"},
		"no state file":       {all.Without("ACTIVE_GOAL_STATE.md"), "notes", "backup_lacks_history", "neither a store nor the state file"},
		"hand-over uncertain": {withOwnPart(`,"hand_over":"yes"`), "shop", "backup_invalid", "loopx_migrate of its manifest"},
		"instructions":        {withOwnPart("").With(backuptest.File(journal, "one"), backuptest.File(journal, "two")), "shop", "backup_invalid", "twice"},
	} {
		t.Run(name, func(t *testing.T) {
			dir, err := extractAfter(t, c.members, c.id, func(*File) {})
			expectRefusal(t, err, c.reason, c.says)
			expectEmpty(t, dir)
		})
	}
}

func TestGoalThatWouldFillTheDiskIsNotStaged(t *testing.T) {
	t.Parallel()
	dir, err := extractAfter(t, backuptest.Unchecked(t, backuptest.State), "shop", func(f *File) { f.members[eventsOfShop].size, f.size = 1<<60, 1<<52 })
	expectRefusal(t, err, "no_space", "to be unpacked")
	expectEmpty(t, dir)
}

func TestHardLinksCountTowardsTheSizeLimit(t *testing.T) {
	t.Parallel()
	const large = "runtime-root/goals/shop/large"
	all := backuptest.Unchecked(t, backuptest.State).With(backuptest.File(large, strings.Repeat("x", 1<<20)))
	for i := range 1000 {
		link := backuptest.File(large+strconv.Itoa(i), "")
		link.Typeflag, link.Linkname = tar.TypeLink, large
		all = append(all, link)
	}
	dir, err := extractAfter(t, all, "shop", func(f *File) { f.size = 100 << 10 }) // as if it were compressed
	expectRefusal(t, err, "backup_invalid", "expands")
	expectEmpty(t, dir)
}

func TestARunThatIsRecordedDuringTheBackupIsLeftOutWhole(t *testing.T) {
	t.Parallel()
	place, err := authority.NewPlace(t.TempDir(), "shop")
	require.NoError(t, err)
	runs := filepath.Join(place.Root(), "goals", "shop", "runs")
	require.NoError(t, os.MkdirAll(runs, 0o700))
	record := func(run string) {
		require.NoError(t, os.WriteFile(filepath.Join(runs, run+".json"), []byte("{}"), 0o600))
		index, err := os.OpenFile(filepath.Join(runs, "index.jsonl"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
		require.NoError(t, err)
		_, err = index.WriteString(run + "\n")
		require.NoError(t, errors.Join(err, index.Close()))
	}
	record("first")
	inventory, err := TakeInventory(Source{Place: place, Entry: []byte(`{"id": "shop"}`)})
	require.NoError(t, err)
	record("second")
	var file bytes.Buffer
	require.NoError(t, Write(t.Context(), &file, inventory))
	if index := backuptest.Unpack(t, file.Bytes()).Content(t, "index.jsonl"); string(index) != "first\n" {
		t.Errorf("the index is %q", index)
	}
}

func TestMemberThatGrowsOrVanishesAfterTheScanIsRefused(t *testing.T) {
	t.Parallel()
	all := backuptest.Unchecked(t, backuptest.State)
	for name, changed := range map[string]backuptest.Members{
		"grows":    all.Without(eventsOfShop).With(backuptest.File(eventsOfShop, strings.Repeat("x", 1<<20))),
		"vanishes": all.Without(eventsOfShop),
	} {
		dir, err := extractAfter(t, all, "shop", func(f *File) { require.NoError(t, os.WriteFile(f.Path, changed.Tar(t), 0o600)) })
		expectRefusal(t, err, "backup_invalid", "changed while it was read")
		if _, err := os.Lstat(filepath.Join(dir, "root", "goals", "shop", "rollout-event-log.jsonl")); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("a member that %s was staged: %v", name, err)
		}
	}
}

func TestFileThatIsSwappedInAnUnpackedBackupIsNotRead(t *testing.T) {
	t.Parallel()
	f := &File{folder: t.TempDir()}
	listed, swapped := filepath.Join(f.folder, "listed"), filepath.Join(f.folder, "swapped")
	require.NoError(t, errors.Join(os.WriteFile(listed, []byte("one"), 0o600), os.WriteFile(swapped, []byte("two"), 0o600)))
	info, err := os.Lstat(listed)
	require.NoError(t, err)
	err = f.visitFile(t.Context(), swapped, fs.FileInfoToDirEntry(info), func(*tar.Header, io.Reader) error { return nil })
	expectRefusal(t, err, "backup_invalid", "changed while it was read")
}

func TestDecompressionStopsAtItsLimit(t *testing.T) {
	t.Parallel()
	const size = 1 << 20
	zipped := backuptest.Gzip(t, make([]byte, size))
	for limit, want := range map[int64]error{2 * size: nil, 2*size - 1: errExpands} {
		_, err := io.Copy(io.Discard, &gzipReader{in: bufio.NewReader(bytes.NewReader(bytes.Repeat(zipped, 2))), left: limit})
		if !errors.Is(err, want) {
			t.Errorf("two streams with a limit of %d: got %v, want %v", limit, err, want)
		}
	}
}

func TestScanStopsWhenTheNamesExceedTheirLimit(t *testing.T) {
	t.Parallel()
	s := scanner{members: map[string]*member{}, names: 64<<20 - 2}
	require.NoError(t, s.addMember(&tar.Header{Name: "a", Typeflag: tar.TypeDir}, nil))
	expectRefusal(t, s.addMember(&tar.Header{Name: "b", Typeflag: tar.TypeDir}, nil), "backup_invalid", "names exceed 64 MiB")
}

func TestManifestThatRepeatsAFolderIsRefused_Slow(t *testing.T) {
	t.Parallel()
	f := &File{names: slices.Repeat([]string{"member/file"}, 400_000)}
	f.manifest.Included = slices.Repeat([]includedPath{{Source: "/goal/runs", Member: "member"}}, 26)
	_, err := f.folderMembers("/goal")
	expectRefusal(t, err, "backup_invalid", "too often")
}

func TestGoalWhoseIDRestoreWouldRefuseIsNotBackedUp(t *testing.T) {
	t.Parallel()
	place, err := authority.NewPlace(t.TempDir(), "shop\x1b[2J")
	require.NoError(t, err)
	_, err = TakeInventory(Source{Place: place, Entry: []byte("{}")})
	expectRefusal(t, err, "goal_id_not_one_segment", "a restore would refuse")
}

func TestFileThatShrinksWhileItIsBackedUpIsRefused(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "notes")
	require.NoError(t, os.WriteFile(path, []byte("short"), 0o600))
	file, err := os.Open(path)
	require.NoError(t, err)
	defer file.Close()
	w := &writer{ctx: t.Context(), tar: tar.NewWriter(io.Discard)}
	expectRefusal(t, w.add("notes", 100, 0o600, time.Now(), sourceReader{file}), "plan_changed", "became shorter")
}
