package backup_test

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
)

const shopFiles = "runtime-root/goals/shop/"

func renamed(all backuptest.Members, rename func(string) string) backuptest.Members {
	all = slices.Clone(all)
	for i := range all {
		all[i].Name = rename(all[i].Name)
	}
	return all
}

func hardLink(name, to string) backuptest.Member {
	return backuptest.Member{Header: tar.Header{Name: name, Typeflag: tar.TypeLink, Linkname: to}}
}

// preferences is the journal of an agent's remembered instructions, reduced to what selects it.
func preferences(top, agent, goal, stateFile string) backuptest.Member {
	return backuptest.File(top+"runtime-root/agent-preferences/"+authority.GoalHash(agent+goal+stateFile)+"/authority-store-"+authority.GoalHash16("preferences")+".json",
		fmt.Sprintf(`{"head":{"scope":{"agent_id":%q,"goal_id":%q,"goal_instance_id":null,"goal_state_ref":%q}}}`, agent, goal, stateFile))
}

// unpack writes the regular members of a tar into a new folder, as far as it can be read.
func unpack(t *testing.T, file []byte) string {
	t.Helper()
	dir := t.TempDir()
	for members := tar.NewReader(bytes.NewReader(file)); ; {
		h, err := members.Next()
		if err != nil {
			return dir
		}
		content, err := io.ReadAll(io.LimitReader(members, 1<<20))
		if to := filepath.Join(dir, h.Name); err == nil && h.Typeflag == tar.TypeReg && filepath.IsLocal(h.Name) && os.MkdirAll(filepath.Dir(to), 0o700) == nil {
			_ = os.WriteFile(to, content, 0o600) // the fuzzer makes names that no folder can hold
		}
	}
}

func TestBackupsAsPeopleKeepThemGiveTheCleanResult(t *testing.T) {
	t.Parallel()
	all, file := backuptest.Unpack(t, backuptest.State), backuptest.File
	plain := all.Tar(t)
	under := func(top string) backuptest.Members {
		return renamed(all, func(name string) string { return top + name })
	}
	reversed := slices.Clone(all)
	slices.Reverse(reversed)
	litter := backuptest.Members{file("._manifest.json", "\x00\x05\x16\x07"), file(".DS_Store", "x"), file(shopFiles+".DS_Store", "x"),
		file(shopFiles+"todo-validation-declarations/._todo.json", "\x00\x05\x16\x07"), file("__MACOSX/._runtime-root", "x"), file(shopFiles+"Thumbs.db", "x")}
	with := func(more ...backuptest.Member) string { return saveBackup(t, all.With(more...).Pack(t)) }
	forms := map[string]string{
		"decompressed":          saveBackup(t, plain),
		"compressed twice":      saveBackup(t, backuptest.Gzip(t, backuptest.State)),
		"padded by bsdtar":      saveBackup(t, slices.Concat(backuptest.State, make([]byte, 9000))),
		"in two gzip streams":   saveBackup(t, slices.Concat(backuptest.Gzip(t, plain[:300]), backuptest.Gzip(t, plain[300:]))),
		"repacked from .":       saveBackup(t, under("./").Pack(t)),
		"with a top folder":     saveBackup(t, under("shop backup/").With(file("._shop backup", "x"), file("README", "x")).Pack(t)),
		"with an absolute path": saveBackup(t, under("/home/ana/backup/").Pack(t)),
		"manifest first":        saveBackup(t, reversed.Pack(t)),
		"packed twice over":     with(all...),
		"with macOS files":      with(litter...),
		"unpacked":              unpack(t, all.With(litter...).With(file("holiday.jpg", "x")).Tar(t)),
		"unpacked one down":     unpack(t, under("shop/").Tar(t)),
		"through a pipe":        backup.Stdio,
		"two cases elsewhere":   with(file("codex/skills/notes/README.md", "1"), file("codex/skills/notes/readme.md", "2")),
		"two forms elsewhere":   with(file("caf\u00e9", "1"), file("cafe\u0301", "2")),
		"unsafe elsewhere": with(file("/etc/cron.d/x", "x"), file("../x", "x"), file(`codex\x`, "x"), file("codex/"+strings.Repeat("a/", 100)+"x", "x"),
			file("x/../"+shopFiles+"runs/index.jsonl", "x"), backuptest.Member{Header: tar.Header{Name: "null", Typeflag: tar.TypeChar}}),
		"sparse elsewhere":      saveBackup(t, sparse(t, "codex/holes")),
		"another Goal damaged":  saveBackup(t, all.Replace("authority-captures/"+authority.GoalHash("imp"), "imp", "pim").Pack(t)),
		"one of three copies":   saveBackup(t, all.Replace("active-state", "make%20test", "make%20pest").Pack(t)),
		"another Goal left out": saveBackup(t, all.Without("goals/notes").Pack(t)),
	}
	ctx := backup.WithStdio(t.Context(), bytes.NewReader(backuptest.State), nil)
	_, want, err := extractFrom(ctx, t, saveBackup(t, backuptest.State), "shop")
	require.NoError(t, err)
	for name, path := range forms {
		for range 2 { // a preview and its execution
			if contents, got, err := extractFrom(ctx, t, path, "shop"); err != nil || !maps.Equal(got, want) || len(contents.Omitted) > 0 {
				t.Errorf("%s: %q without %q: %v", name, slices.Sorted(maps.Keys(got)), contents.Omitted, err)
			}
		}
	}
}

func TestOtherFormsAreNamedWithTheirRemedy(t *testing.T) {
	t.Parallel()
	all := backuptest.Unpack(t, backuptest.State)
	under := func(top string) backuptest.Members {
		return renamed(all, func(name string) string { return top + name })
	}
	text := func(content string) string { return saveBackup(t, []byte(content)) }
	nightly := unpack(t, backuptest.Members{backuptest.File("shop-1.tar.gz", "x"), backuptest.File("shop-2.tar.gz", "x")}.Tar(t))
	for path, says := range map[string]string{
		text("PK\x03\x04\x14\x00"):                                         "unzip",
		text("\xfd7zXZ\x00\x00"):                                           "xz -dk",
		text("BZh91AY&SY"):                                                 "bzip2 -dk",
		text("\x28\xb5\x2f\xfd\x04"):                                       "zstd -d",
		text("7z\xbc\xaf\x27\x1c"):                                         "7z",
		text("\x8c\x0d\x04\x09\x03\x02"):                                   "gpg -d",
		text("\x85\x01\x8c\x03"):                                           "gpg -d",
		text("-----BEGIN PGP MESSAGE-----\n"):                              "gpg -d",
		text("age-encryption.org/v1\n"):                                    "age -d",
		text("H4sIAAAAAAAA"):                                               "base64 -d",
		text("version https://git-lfs.github.com/spec/v1\n"):               "git lfs pull",
		text("\n<!DOCTYPE html>"):                                          "web page",
		text("SQLite format 3\x00"):                                        "verify as sqlite:FILE",
		saveBackup(t, all[len(all)-1].Content):                             "only the manifest",
		saveBackup(t, backuptest.Gzip(t, []byte(`{"kind":"header"}`))):     "gzip -dk",
		saveBackup(t, under("monday/").With(under("tuesday/")...).Pack(t)): "several backups",
		saveBackup(t, backuptest.Members{backuptest.File("b/shop.tar.gz", "x")}.Pack(t)): `contains "b/shop.tar.gz"`,
		nightly: "shop-2.tar.gz",
	} {
		_, err := backup.Open(t.Context(), path)
		if refusal := failure.AsRefusal(err); refusal.Reason != "backup_form" || !strings.Contains(refusal.Sentence+"; "+refusal.Remedy, says) {
			t.Errorf("want %q, got %v", says, err)
		}
	}
}

func TestAUsersFileIsNeverDroppedForItsName(t *testing.T) {
	t.Parallel()
	names := []string{"poetry.lock", "yarn.lock.bak", "draft.tmp", "a.tmp-b/c", "build.lock/log", "Notes.md", "notes.md", "caf\u00e9", "cafe\u0301", "caf\xe9", `a\b`, `..\x`, "a:b", "CON"}
	all := backuptest.Unchecked(t, backuptest.State).With(
		backuptest.File(shopFiles+"a.jsonl.lock", `{"pid":1,"schema_version":"file_lock_holder_v0"}`), backuptest.File(shopFiles+"a.jsonl.ts-effect.lock", `{"pid":1}`),
		backuptest.File(shopFiles+"a.json.tmp-12-0b9f6a5e-3c1d-4f0a-9a57-2f1c0c6d7e88", "half"))
	for i, name := range names {
		all = all.With(backuptest.File(shopFiles+name, fmt.Sprint("mine ", i)))
	}
	_, clean, err := extractFrom(t.Context(), t, saveBackup(t, backuptest.State), "shop")
	require.NoError(t, err)
	_, files, err := extractFrom(t.Context(), t, saveBackup(t, append(all, hardLink(shopFiles+"second name", shopFiles+names[0])).Pack(t)), "shop")
	require.NoError(t, err)
	for i, name := range names {
		want := fmt.Sprint("mine ", i)
		if !slices.Contains(slices.Collect(maps.Values(files)), want) || runtime.GOOS == "linux" && files["root/goals/shop/"+name] != want {
			t.Errorf("%q is not restored", name)
		}
	}
	if files["root/goals/shop/second name"] != "mine 0" || len(files) != len(clean)+len(names)+1 {
		t.Errorf("extracted %q", slices.Sorted(maps.Keys(files)))
	}
}

// A file that is already in the stage stands for another spelling on a file system that ignores case.
func TestANameThatIsTaken(t *testing.T) {
	t.Parallel()
	file, err := backup.Open(t.Context(), saveBackup(t, backuptest.Unchecked(t, backuptest.State).With(backuptest.File(shopFiles+"notes.md", "mine")).Pack(t)))
	require.NoError(t, err)
	goal, err := file.Goal("shop")
	require.NoError(t, err)
	for taken, refusal := range map[string]string{"notes.md": "", "runs/index.jsonl": "backup_form"} {
		stage, err := backup.NewStage(t.TempDir(), "shop")
		require.NoError(t, err)
		other := filepath.Join(stage.Files(), taken)
		require.NoError(t, os.MkdirAll(filepath.Dir(other), 0o700))
		require.NoError(t, os.WriteFile(other, nil, 0o600))
		contents, err := file.Extract(t.Context(), goal, stage)
		kept, _ := filepath.Glob(filepath.Join(stage.Files(), "renamed-*-notes.md"))
		if refusal != "" && failure.AsRefusal(err).Reason != refusal || refusal == "" && (len(kept) != 1 || !strings.Contains(fmt.Sprint(contents.Omitted), filepath.Base(kept[0]))) {
			t.Errorf("%s: kept %q and said %q: %v", taken, kept, contents.Omitted, err)
		}
	}
}

func TestLinksAreNamedAndNeverCreated(t *testing.T) {
	t.Parallel()
	all := backuptest.Unchecked(t, backuptest.State)
	linked := func(name string) backuptest.Members { return all.Without(name).With(link(name, "/etc/passwd")) }
	for says, members := range map[string]backuptest.Members{
		"prose is missing":               all.Without("ACTIVE_GOAL_STATE").With(link("project/.loopx/goals/shop/ACTIVE_GOAL_STATE.md", "/etc/passwd")),
		"runs/index.jsonl (run history)": linked(shopFiles + "runs/index.jsonl"),
		"shop/runs (run history)":        linked(shopFiles + "runs"),
		"goals/shop (logs and results)":  linked("runtime-root/goals"),
	} {
		if contents, _, err := extract(t, members.Pack(t), "shop"); err != nil || !strings.Contains(fmt.Sprint(contents.Omitted), says) {
			t.Errorf("want %q in %q: %v", says, contents.Omitted, err)
		}
	}
	// The leases of a Goal in Markdown files are part of its authority.
	for _, name := range []string{"runtime-root/goals/notes/task-leases", "runtime-root/goals"} {
		if _, _, err := extract(t, linked(name).Pack(t), "notes"); err == nil || !strings.Contains(err.Error(), "link") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestALinkInAnUnpackedBackupIsNotFollowed(t *testing.T) {
	t.Parallel()
	dir := unpack(t, backuptest.Unchecked(t, backuptest.State).Tar(t))
	if err := os.Symlink(saveBackup(t, []byte("secret")), filepath.Join(dir, shopFiles, "key")); err != nil && runtime.GOOS == "windows" {
		return // only administrators make links there
	}
	contents, files, err := extractFrom(t.Context(), t, dir, "shop")
	if _, staged := files["root/goals/shop/key"]; err != nil || staged || len(contents.Omitted) != 1 {
		t.Errorf("staged: %v, left out %q: %v", staged, contents.Omitted, err)
	}
}

func TestThePartsInLoopXsOwnBackup(t *testing.T) {
	t.Parallel()
	opened, err := backup.Open(t.Context(), saveBackup(t, backuptest.State))
	require.NoError(t, err)
	shop, err := opened.Goal("shop")
	require.NoError(t, err)
	file, cadence := backuptest.File, "goals/shop-"+authority.GoalHash16("shop")+"/scheduler-state/owner/cadence.json"
	own := preferences("", "ana", "shop", shop.StateFile)
	all := backuptest.Unchecked(t, backuptest.State).With(file("runtime-root/"+cadence, "x"), own, file(path.Dir(own.Name)+"/store-identity", "x"),
		preferences("", "ana", "imp", shop.StateFile), preferences("", "ben", "shop", "/before/the/move.md"),
		file("project/.loopx/goals/shop/notes.md", "x"), file("project/.loopx/domain-state/shop/ledger.jsonl", "x"), file("project/.loopx/domain-state/imp/ledger.jsonl", "x"),
		file("project/.loopx/config/lark.json", "x"), file("codex/automations/nightly/automation.toml", "prompt = \"--goal-id shop\"\nstatus = \"ACTIVE\""),
		file("codex/automations/paused/automation.toml", "prompt = \"--goal-id shop\"\nstatus = \"PAUSED\""), file("codex/automations/other/automation.toml", `prompt = "--goal-id shop-2"`),
	).Replace("manifest.json", `"included":[`, `"included":[{"key":"codex_automations","source_path":"/home/ana/.codex/automations","archive_path":"codex/automations"},`)
	_, clean, err := extract(t, backuptest.State, "shop")
	require.NoError(t, err)
	contents, files, err := extract(t, all.Pack(t), "shop")
	require.NoError(t, err)
	remembered := "root" + strings.TrimPrefix(own.Name, "runtime-root")
	want := []string{"project-files/.loopx/domain-state/shop/ledger.jsonl", "project-files/.loopx/goals/shop/notes.md", remembered, path.Dir(remembered) + "/store-identity", "root/" + cadence}
	if files = slices.DeleteFunc(files, func(name string) bool { return slices.Contains(clean, name) }); !slices.Equal(files, want) {
		t.Errorf("extracted %q", files)
	}
	for i, says := range []string{"ben remembered", "automations/nightly", ".loopx/config"} {
		if len(contents.Omitted) != 3 || !strings.Contains(contents.Omitted[i], says) {
			t.Fatalf("want %q in %q", says, contents.Omitted)
		}
	}
}

func TestTheArchiveOfARollbackMustBeInItsPlace(t *testing.T) {
	t.Parallel()
	folder := "authority-transition/loopx-migrate/" + authority.GoalHash16("notes")
	for where, want := range map[string]string{folder + "/retained/m/3.archive.jsonl": "", folder + "/retained/../host.json": "backup_invalid", "authority/x": "backup_invalid"} {
		all := backuptest.Unchecked(t, backuptest.State).With(backuptest.File("runtime-root/"+path.Clean(where), "x"),
			backuptest.File("runtime-root/"+folder+"/manifest.json", `{"body":{"retained_history":{"where":"`+where+`"}}}`))
		contents, files, err := extract(t, all.Pack(t), "notes")
		if want != "" && failure.AsRefusal(err).Reason != want || want == "" && (contents.Retained == nil || !slices.Contains(files, "root/"+where)) {
			t.Errorf("%s: %q: %v", where, files, err)
		}
	}
}

func TestTheMachinesRegistryStandsInOnlyForAMissingOne(t *testing.T) {
	t.Parallel()
	damaged := backuptest.Unpack(t, backuptest.State).Replace("/registry.json", `"active"`, `"paused"`)
	if _, _, err := extract(t, damaged.Pack(t), "shop"); err == nil || !strings.Contains(err.Error(), "checksum") {
		t.Errorf("with a damaged registry: %v", err)
	}
	lost := backuptest.Unchecked(t, backuptest.State).Without("/registry.json").Replace("registry.", `"authority_source_count": 0`, `"authority_source_count": 2`)
	if contents, _, err := extract(t, lost.Pack(t), "shop"); err != nil || !strings.Contains(fmt.Sprint(contents.Omitted), "authority sources") {
		t.Errorf("without the registry, it says %q: %v", contents.Omitted, err)
	}
}
