//go:build unix

package hook

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

// installed is a user who has installed the hook into a LoopX that has only the names which it relies on.
func installed(t *testing.T) (u User, p loopx.Program, site string) {
	u, prefix := User{Home: t.TempDir()}, t.TempDir()
	site, p = filepath.Join(prefix, "lib", "python3.11", "site-packages"), loopx.Program{Path: filepath.Join(prefix, "bin", "loopx"), Release: "2.1.1"}
	sources := map[string]string{}
	for _, want := range requiredSource {
		sources[want.file] += "# " + want.text + "\n"
	}
	for file, text := range sources {
		path := filepath.Join(site, "loopx", "control_plane", file)
		require.NoError(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)))
	}
	if err := u.Check(p); !errors.Is(err, ErrNotInstalled) {
		t.Fatalf("before the installation: %v", err)
	}
	plan, err := u.PlanInstall(p, "/bin/sh", "postgres://agents@db.invalid/loopx")
	require.NoError(t, err)
	require.NoError(t, errors.Join(plan.Apply(), u.Check(p)))
	return u, p, site
}

// Lines stay in LoopX across upgrades of this program, so every release has to recognize them.
func TestTheLineNeverChanges(t *testing.T) {
	if got := authority.DigestOf(pthFileContent()).String(); got != "476760b39d9e90c6339ecca4ec95c3ae5f5512d63353981b8a09b9dbe9f38347" {
		t.Errorf("the line has the digest %s", got)
	}
}

func TestTheLineRunsOnlyAPrivateLoader(t *testing.T) {
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("python3 is not installed")
	}
	u, p, site := installed(t)
	require.NoError(t, os.WriteFile(u.path(loaderName), []byte(`print("loaded")`), 0o600))
	loads := func(module string) bool {
		t.Helper()
		run := exec.Command(python, "-S", "-B", "-c", "import site, sys; site.addsitedir(sys.argv[1]); import "+module, site)
		run.Env = []string{"HOME=" + u.Home, "PATH=" + os.Getenv("PATH")}
		out, err := run.CombinedOutput()
		if text := string(out); err != nil || text != "" && text != "loaded\n" {
			t.Fatalf("%v: %s", err, out)
		}
		return len(out) > 0
	}
	if loads("json") || !loads("loopx.control_plane") {
		t.Error("the loader must run for LoopX, and for nothing else")
	}
	for _, path := range []string{u.path(loaderName), u.dir()} {
		require.NoError(t, os.Chmod(path, 0o770))
		if loads("loopx.control_plane") {
			t.Errorf("the loader runs although others can write to %s", path)
		}
		require.NoError(t, os.Chmod(path, 0o700))
	}
	require.NoError(t, os.Chmod(u.dir(), 0o770))
	plan, err := u.PlanInstall(p, "/bin/sh", "")
	require.NoError(t, err)
	require.NoError(t, errors.Join(plan.Apply(), u.Check(p)))
}

func TestTheLoaderFindsTheRuntimeRootAsLoopXDoes(t *testing.T) {
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("python3 is not installed")
	}
	project := t.TempDir()
	registry := filepath.Join(project, ".loopx", "registry.json")
	require.NoError(t, os.Mkdir(filepath.Dir(registry), 0o700))
	for text, want := range map[string]string{`{}`: "/home/ana/.loopx", `{"common_runtime_root": "state"}`: filepath.Join(project, "state"),
		`{"common_runtime_root": "~/state"}`: "/home/ana/state", `{"common_runtime_root": "/disk"}`: "/disk"} {
		require.NoError(t, os.WriteFile(registry, []byte(text), 0o600))
		run := exec.Command(python, "-S", "-B", "-c", `import runpy, sys; print(*runpy.run_path("loader.py")["runtime_roots"](sys.argv[1]), sep="\n")`, registry)
		run.Env = append(os.Environ(), "HOME=/home/ana", "LOOPX_MIGRATE_HOOK=off")
		if out, err := run.CombinedOutput(); err != nil || !slices.Contains(strings.Split(string(out), "\n"), want) {
			t.Errorf("%s: want %s, got %s %v", text, want, out, err)
		}
	}
}

func TestInstallingAgainRepairsAndKeepsTheServer(t *testing.T) {
	u, p, site := installed(t)
	if plan, err := u.PlanInstall(p, "/bin/sh", ""); err != nil || plan.Write != nil {
		t.Errorf("a second installation writes %v, %v", plan.Write, err)
	}
	for path, why := range map[string]string{filepath.Join(site, pthName): "reinstallation", u.path("hook.cjs"): "damaged", u.path(loaderName): "damaged"} {
		require.NoError(t, os.WriteFile(path, []byte("damaged"), 0o600))
		if err := u.Check(p); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("with a damaged %s: %v", filepath.Base(path), err)
		}
		plan, err := u.PlanInstall(p, "/bin/sh", "")
		require.NoError(t, err)
		if require.NoError(t, errors.Join(plan.Apply(), u.Check(p))); plan.Postgres == "" {
			t.Error("the server was forgotten")
		}
	}
}

func TestRefreshReplacesAnotherReleasesFilesOnlyWithConsent(t *testing.T) {
	u, p, _ := installed(t)
	older := func() {
		s, err := u.readSettings()
		s.Files["hook.cjs"] = authority.DigestOf([]byte("older"))
		require.NoError(t, errors.Join(err, settingsFormat.Write(u.path(settingsName), s), os.WriteFile(u.path("hook.cjs"), []byte("older"), 0o600)))
	}
	older()
	if require.NoError(t, errors.Join(u.Check(p), u.Refresh(), u.Check(p))); fileHasContent(u.path("hook.cjs"), []byte("older")) {
		t.Error("the older hook stays")
	}
	older()
	require.NoError(t, errors.Join(os.Remove(u.path(loaderName)), u.Refresh()))
	if _, err := os.Stat(u.path(loaderName)); err == nil {
		t.Error("a loader that the user has deleted is back")
	}
}

func TestRemovalFindsTheLineWithoutLoopX(t *testing.T) {
	u, _, site := installed(t)
	require.NoError(t, u.PlanRemoval(loopx.Program{}).Apply())
	if _, err := os.Stat(filepath.Join(site, pthName)); err == nil || u.Consented() {
		t.Error("the hook is still there")
	}
}

func TestRemovalDeletesOnlyTheUsersOwnLines(t *testing.T) {
	u, p, site := installed(t)
	if plan := (User{Home: t.TempDir()}).PlanRemoval(p); plan.Remove != nil {
		t.Errorf("a user who has never installed the hook removes %v", plan.Remove)
	}
	other := filepath.Join(site, "notes.txt")
	s, err := u.readSettings()
	s.Lines = append(s.Lines, other)
	require.NoError(t, errors.Join(err, os.WriteFile(other, nil, 0o600), settingsFormat.Write(u.path(settingsName), s)))
	if plan := u.PlanRemoval(p); slices.Contains(plan.Remove, other) {
		t.Error("a file that the settings name is removed, although it is no line")
	}
	if line := filepath.Join(site, pthName); os.Chown(line, os.Geteuid()+1, -1) == nil && slices.Contains(u.PlanRemoval(p).Remove, line) {
		t.Error("another user's line is removed")
	}
}

func TestAnArchiveInstallationIsSentToExec(t *testing.T) {
	_, err := User{Home: t.TempDir()}.PlanInstall(loopx.Program{Path: filepath.Join(t.TempDir(), "release", "scripts", "loopx"), Release: "2.1.1"}, "/bin/sh", "")
	if err == nil || !strings.Contains(err.Error(), "use exec") {
		t.Error(err)
	}
}
