package backup_test

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
)

// extract reads a Goal of a file into a new stage. It fails the test if anything appears outside
// the stage, or anything but a private file or folder inside.
func extract(t *testing.T, content []byte, id string) (contents backup.Contents, files []string, err error) {
	t.Helper()
	contents, texts, err := extractFrom(t.Context(), t, saveBackup(t, content), id)
	return contents, slices.Sorted(maps.Keys(texts)), err
}

func saveBackup(t testing.TB, content []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "backup")
	require.NoError(t, os.WriteFile(path, content, 0o600))
	return path
}

// extractFrom is extract for any path. It returns the text of each staged file.
func extractFrom(ctx context.Context, t *testing.T, path, id string) (contents backup.Contents, files map[string]string, err error) {
	t.Helper()
	dir, files := t.TempDir(), map[string]string{}
	inner := filepath.Join(dir, "a", "b", "stage")
	require.NoError(t, os.MkdirAll(inner, 0o700))
	file, err := backup.Open(ctx, path)
	if err != nil {
		return contents, nil, err
	}
	if id == "" {
		id = file.IDs[0]
	}
	goal, err := file.Goal(id)
	if err != nil {
		return contents, nil, err
	}
	stage, err := backup.NewStage(inner, id)
	require.NoError(t, err)
	contents, err = file.Extract(t.Context(), goal, stage)
	require.NoError(t, filepath.WalkDir(dir, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		rest, inside := strings.CutPrefix(name, inner+string(filepath.Separator))
		info, err := entry.Info()
		if err == nil && (!inside || !info.Mode().IsRegular() || info.Mode().Perm()&0o011 != 0) {
			t.Errorf("the extraction left %s with mode %s", name, info.Mode())
		}
		text, errRead := os.ReadFile(name)
		files[filepath.ToSlash(rest)] = string(text)
		return errors.Join(err, errRead)
	}))
	return contents, files, err
}

func TestOnlyTheGoalsOwnFilesAreExtracted(t *testing.T) {
	t.Parallel()
	all := backuptest.Unchecked(t, backuptest.State).With(
		backuptest.File("codex/automations/nightly.toml", "x"), backuptest.File("runtime-root/authority-transition/loopx-migrate/8d9001d32c6a703d/host.json", "{}"),
		link("runtime-root/extensions/one", "/etc"), link("runtime-root/goals/shop/latest", "/etc/passwd"))
	contents, files, err := extract(t, all.Pack(t), "shop")
	require.NoError(t, err)
	want := []string{"authority.jsonl", "project/ACTIVE_GOAL_STATE.md", "root/authority-transition/file-v0/legacy-writer-fence-8d9001d32c6a703d.json",
		"root/goals/shop/rollout-event-log.jsonl", "root/goals/shop/runs/2026-12-25T20-20-07-00-00.json", "root/goals/shop/runs/2026-12-25T20-20-07-00-00.md",
		"root/goals/shop/runs/index.jsonl",
		"root/goals/shop/todo-validation-declarations/blobs/7fa3af9d3505ade7ad967afb57f8ad21b4aee2769dc8f9d41a37d66bcd23d35a.json",
		"root/goals/shop/todo-validation-declarations/todo_a441db717b2ac83a2d57b3e4.json"}
	if !slices.Equal(files, want) || len(contents.Omitted) != 1 || !strings.Contains(contents.Omitted[0], "goals/shop/latest") {
		t.Errorf("extracted %q and left out %q", files, contents.Omitted)
	}
}

func TestWhereTheHistoryIs(t *testing.T) {
	t.Parallel()
	raw := backuptest.Unchecked(t, backuptest.State).Without("authority-captures")
	for name, c := range map[string]struct {
		file []byte
		id   string
		want authority.Kind // empty for the capture
	}{
		"born":          {backuptest.State, "shop", ""},
		"imported":      {backuptest.State, "imp", ""},
		"markdown":      {backuptest.State, "notes", authority.KindLegacy},
		"before import": {backuptest.Import, "imp", authority.KindLegacy},
		"no capture":    {raw.Pack(t), "shop", authority.KindSQLite},
	} {
		contents, files, err := extract(t, c.file, c.id)
		if err != nil || contents.Kind != c.want || (contents.Archive != "") != (c.want == "") || !slices.Contains(files, "project/ACTIVE_GOAL_STATE.md") {
			t.Errorf("%s: %+v with %q: %v", name, contents, files, err)
		}
	}
}

func link(name, to string) backuptest.Member {
	return backuptest.Member{Header: tar.Header{Name: name, Typeflag: tar.TypeSymlink, Linkname: to}}
}

// sparse is a backup with a PAX 1.0 sparse file. Go's writer drops such records, so their names are patched in.
func sparse(t testing.TB, name string) []byte {
	m := backuptest.File(name, "1\n0\n0\n"+strings.Repeat("\x00", 506))
	m.PAXRecords = map[string]string{"GNU.spXrse.major": "1", "GNU.spXrse.minor": "0", "GNU.spXrse.realsize": "1024"}
	return bytes.ReplaceAll(backuptest.Unchecked(t, backuptest.State).With(m).Tar(t), []byte("spXrse"), []byte("sparse"))
}

type badFile struct {
	content      []byte
	reason, says string
}

func badFiles(t testing.TB) map[string]badFile {
	genuine, all := backuptest.Unpack(t, backuptest.State), backuptest.Unchecked(t, backuptest.State)
	file, raw := backuptest.File, all.Without("authority-captures")
	with := func(more ...backuptest.Member) []byte { return all.With(more...).Pack(t) }
	linked := func(name string) []byte { return all.Without(name).With(link(name, "/etc/passwd")).Pack(t) }
	sized := func(name string, size int64) []byte {
		return backuptest.Members{{Header: tar.Header{Name: name, Typeflag: tar.TypeReg, Size: size}}}.Pack(t)
	}
	flipped := slices.Clone(backuptest.State)
	flipped[len(flipped)-6] ^= 1
	const invalid = "backup_invalid"
	const newer = `"loopx_migrate":{"schema_version":"loopx_migrate_backup_v9"}`
	return map[string]badFile{
		"empty":                {nil, invalid, "neither"},
		"text":                 {[]byte("hello\n"), invalid, "neither"},
		"json":                 {[]byte(`{"schema_version":"other"}` + "\n"), invalid, "neither"},
		"other tar":            {backuptest.Members{file("a", "b")}.Pack(t), invalid, "no manifest.json"},
		"cut short":            {backuptest.State[:len(backuptest.State)/2], invalid, "cut short"},
		"gzip checksum":        {flipped, invalid, "checksum"},
		"dot dot":              {with(file("runtime-root/goals/shop/../../../../../x", "x")), invalid, "contains .."},
		"absolute duplicate":   {with(file("/runtime-root/goals/shop/runs/index.jsonl", "x")), invalid, "twice"},
		"second manifest":      {with(file("manifest.json", "{}")), invalid, "twice"},
		"duplicate":            {with(file("runtime-root/goals/shop/runs/index.jsonl", "x")), invalid, "twice"},
		"duplicate by dot":     {with(file("./runtime-root//goals/shop/runs/index.jsonl", "x")), invalid, "twice"},
		"device":               {with(backuptest.Member{Header: tar.Header{Name: "runtime-root/goals/shop/null", Typeflag: tar.TypeChar}}), invalid, "device"},
		"sparse":               {sparse(t, "runtime-root/goals/shop/holes"), invalid, "sparse"},
		"checksum":             {genuine.Replace("ACTIVE_GOAL_STATE.md", "make%20test", "make%20pest").Pack(t), invalid, "checksum"},
		"member removed":       {genuine.Without("index.jsonl").Pack(t), invalid, "missing"},
		"member added":         {genuine.With(file("runtime-root/goals/shop/extra", "x")).Pack(t), invalid, "not in its manifest"},
		"deep":                 {with(file("runtime-root/goals/shop/"+strings.Repeat("a/", 100)+"x", "x")), invalid, "too long"},
		"deep in the manifest": {all.Replace("manifest.json", "active-state/", strings.Repeat("a/", 100_000)).Pack(t), invalid, "too long"},
		"deep state file":      {all.Replace("registry", `"state_file": "`, `"state_file": "`+strings.Repeat("a/", 100_000)).Pack(t), invalid, "too long"},
		"bomb":                 {sized("zeros", 1<<40), invalid, "expands"},
		"huge manifest":        {sized("manifest.json", 200<<20), invalid, "manifest exceeds"},
		"linked capture":       {linked("authority-captures"), invalid, "link"},
		"linked store":         {raw.Without(".sqlite").With(link("runtime-root/authority/sqlite-v0/authority-"+authority.GoalHash("shop")+".sqlite", "/etc/passwd")).Pack(t), invalid, "link"},
		"registry not JSON":    {all.Replace("registry.", `"goals"`, `goals`).Pack(t), invalid, "registry.json\" cannot be read"},
		"below a file":         {with(file("runtime-root/goals/shop/rollout-event-log.jsonl/x", "x")), invalid, "below a file"},
		"newer format":         {all.Replace("manifest.json", `"ok":true`, newer).Pack(t), "format_newer", "v9"},
		"other goal":           {backuptest.Import, "backup_lacks_goal", "shop"},
		"postgresql":           {raw.Replace("provider-", `"sqlite"`, `"postgresql"`).Pack(t), "backup_lacks_history", "export --to backup:"},
		"no store":             {raw.Without(".sqlite").Pack(t), "backup_lacks_history", "no store"},
	}
}

func TestBadFilesAreRefused(t *testing.T) {
	t.Parallel()
	for name, bad := range badFiles(t) {
		_, files, err := extract(t, bad.content, "shop")
		if err == nil {
			t.Errorf("%s: it was accepted", name)
		} else if refusal := failure.AsRefusal(err); refusal.Reason != bad.reason || !strings.Contains(refusal.Sentence+"; "+refusal.Remedy, bad.says) || len(files) > 0 {
			t.Errorf("%s: got %v after %q, want %s with %q", name, err, files, bad.reason, bad.says)
		}
	}
}

func TestUnsafeGoalIDsAreRefused(t *testing.T) {
	t.Parallel()
	for _, id := range []string{"..", "../x", `a\\b`, `a\u001b[2J`, " a"} {
		file := backuptest.Unchecked(t, backuptest.Import).Replace("authority-source/0001", `"id": "imp"`, `"id": "`+id+`"`).Pack(t)
		if _, _, err := extract(t, file, ""); err == nil || failure.AsRefusal(err).Reason != "backup_invalid" {
			t.Errorf("%q: %v", id, err)
		}
	}
}

// These files are small, and would take minutes or gigabytes to read without a limit.
func TestBombsAreRefused(t *testing.T) {
	t.Parallel()
	megabyte := backuptest.Gzip(t, make([]byte, 1<<20))
	manifest := `{"schema_version":"loopx_state_backup_v0","included":[` + strings.Repeat("{},", fixture.Scale(600_000, 40_000_000)) + `{}]}`
	bombs := map[string][]byte{"list is too long": backuptest.Members{backuptest.File("manifest.json", manifest)}.Pack(t)}
	if fixture.Long() {
		bombs["expands"] = slices.Concat(backuptest.State, bytes.Repeat(megabyte, 4000)) // after the end of the tar
		many := make(backuptest.Members, 500_001)
		for i := range many {
			many[i] = backuptest.File(fmt.Sprint(i), "")
		}
		bombs["more than 500000 members"] = many.Pack(t)
	}
	for says, bomb := range bombs {
		if _, _, err := extract(t, bomb, "shop"); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("want %q, got %v", says, err)
		}
	}
}

func TestAFileThatChangesBetweenItsReadingsIsRefused(t *testing.T) {
	t.Parallel()
	path, all := filepath.Join(t.TempDir(), "backup"), backuptest.Unchecked(t, backuptest.State)
	require.NoError(t, os.WriteFile(path, all.Pack(t), 0o600))
	file, err := backup.Open(t.Context(), path)
	require.NoError(t, err)
	goal, err := file.Goal("shop")
	require.NoError(t, err)
	stage, err := backup.NewStage(t.TempDir(), "shop")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, all.Replace("active-state", "make%20test", "make%20pest").Pack(t), 0o600))
	if _, err := file.Extract(t.Context(), goal, stage); err == nil || !strings.Contains(err.Error(), "changed") {
		t.Errorf("got %v", err)
	}
}

// The input is the tar before compression, since a mutation of compressed bytes rarely gets past gzip.
func FuzzBackup(f *testing.F) {
	f.Add(backuptest.Unpack(f, backuptest.Import).Tar(f))
	small := backuptest.Unchecked(f, backuptest.State).Without(".sqlite").Without("registry-projects").Without("configuration").Without("cold-imports")
	f.Add(small.Tar(f))
	f.Add(sparse(f, "runtime-root/goals/imp/holes"))
	f.Add(append(renamed(small, func(name string) string { return "./top/" + name }), backuptest.File("top/._manifest.json", "\x00\x05\x16\x07"),
		hardLink("top/runtime-root/goals/imp/again", "./top/manifest.json"), preferences("top/", "a", "imp", "/state.md")).Tar(f))
	f.Add(append(small.Pack(f), make([]byte, 512)...))
	f.Add([]byte("PK\x03\x04"))
	f.Fuzz(func(t *testing.T, content []byte) {
		for _, file := range [][]byte{backuptest.Gzip(t, content), content} {
			if _, _, err := extract(t, file, ""); err != nil && failure.AsRefusal(err).Kind != failure.KindRefused {
				t.Errorf("not a refusal: %v", err)
			}
		}
		piped := backup.WithStdio(t.Context(), bytes.NewReader(content), nil)
		for _, path := range []string{backup.Stdio, unpack(t, content)} {
			if _, _, err := extractFrom(piped, t, path, ""); err != nil && failure.AsRefusal(err).Kind != failure.KindRefused {
				t.Errorf("not a refusal of %s: %v", path, err)
			}
		}
	})
}
