package hook

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// ErrNotInstalled says that the user has not installed the hook.
var ErrNotInstalled = errors.New("the hook is not installed")

// sitePackages finds the folders in which pip, pipx or uv has installed a LoopX. There are several
// after an upgrade of Python.
func sitePackages(p loopx.Program) (dirs []string) {
	prefix := filepath.Dir(filepath.Dir(pathname.Resolve(p.Path, "")))
	for _, path := range pathname.Glob(prefix, "lib/python*/*-packages/loopx/control_plane") {
		dirs = append(dirs, filepath.Dir(filepath.Dir(path)))
	}
	return dirs
}

// findSitePackagesForHook returns the site-packages of a LoopX, and refuses one that cannot have the hook.
func findSitePackagesForHook(p loopx.Program) ([]string, error) {
	if runtime.GOOS == "windows" {
		return nil, failure.Refuse(failure.KindRefused, "gateway_unsupported", "the hook cannot be installed on Windows").
			WithRemedy("run LoopX under loopx-migrate exec")
	}
	sites := sitePackages(p)
	if len(sites) == 0 {
		return nil, failure.Refuse(failure.KindRefused, "loopx_hook_mismatch", "the hook needs a LoopX that pip, pipx or uv has installed, and this one has no package beside its program; use exec, or install LoopX that way")
	}
	return sites, checkCompatible(p, sites)
}

// userSite returns the user's site-packages, where Python also looks for .pth files. In a virtual environment it
// returns site itself.
func (u User) userSite(site string) string {
	python := filepath.Dir(site)
	if pathname.Exists(filepath.Join(python, "..", "..", "pyvenv.cfg")) {
		return site
	}
	return filepath.Join(u.Home, ".local", "lib", filepath.Base(python), "site-packages")
}

// requiredSource lists fragments of the source of LoopX 2.0 and 2.1 that the installed hook relies on, in addition to
// those that gateway.CheckLoopX looks for.
var requiredSource = []struct{ file, text string }{
	{"effect_runtime.py", "def _runtime_info_path("},
	{"effect_runtime.py", "def _runtime_server_path("},
	{"effect_runtime.py", " subprocess.Popen("},
	{"coordination/todo_lifecycle_decision.ts", "function ownerIdentityEligible(request"},
	{"work_items/task_lease_eligibility.ts", "function leaseOwnerRejection(todo"},
}

// checkCompatible refuses a LoopX that lacks a name which the hook or the loader patches.
func checkCompatible(p loopx.Program, sites []string) error {
	if err := gateway.CheckLoopX(p.Path); err != nil {
		return err
	}
	for _, want := range requiredSource {
		if !slices.ContainsFunc(sites, func(site string) bool {
			source, _ := system.ReadFile(filepath.Join(site, "loopx", "control_plane", filepath.FromSlash(want.file)))
			return bytes.Contains(source, []byte(want.text))
		}) {
			return failure.Refuse(failure.KindRefused, "loopx_hook_mismatch", "%s of LoopX %s is not as the installed hook needs it; use exec", want.file, p.Release)
		}
	}
	return nil
}

// Check returns why a LoopX does not reach shared Goals without exec, or nil. It only reads files.
// The error is a failure.Refusal if installing the hook again would not help.
func (u User) Check(p loopx.Program) error {
	if !u.Consented() {
		return ErrNotInstalled
	}
	sites, err := findSitePackagesForHook(p)
	if err != nil {
		return err
	}
	s, err := u.readSettings()
	if err != nil {
		return fmt.Errorf("the hook's settings are unusable: %s", failure.FirstLine(err))
	}
	for _, f := range hookFiles() {
		if text, err := system.ReadFile(u.path(f.name)); err != nil || authority.DigestOf(text) != s.Files[f.name] {
			return fmt.Errorf("the hook's file %s is missing or damaged", f.name)
		}
	}
	for _, path := range []string{u.dir(), u.path(loaderName)} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm()&0o022 != 0 {
			return fmt.Errorf("other users can write to ~/%s, so it is not loaded", strings.TrimPrefix(path, filepath.Clean(u.Home)+"/"))
		}
	}
	if _, err := exec.LookPath(s.Program); err != nil {
		return errors.New("the hook starts a loopx-migrate which is gone")
	}
	for _, site := range sites { // any of them may belong to the Python that runs LoopX
		if !fileHasContent(filepath.Join(site, pthName), pthFileContent()) && !fileHasContent(filepath.Join(u.userSite(site), pthName), pthFileContent()) {
			return fmt.Errorf("this LoopX lacks %s, as after a reinstallation or an upgrade of Python", pthName)
		}
	}
	return nil
}

// Probe starts LoopX, and fails unless the loader runs in it and can patch it. The loader then ends the command.
func Probe(ctx context.Context, i *loopx.Installation) error {
	reply, err := i.Run(ctx, loopx.Command{Args: []string{"todo", "list", "--goal-id=loopx-migrate-probe"}, Env: []string{gateway.HookSwitch + "=probe"}})
	if err != nil {
		return err
	}
	if reply.Code() != "" {
		return errors.New("its Python does not run the hook's loader")
	}
	return nil
}
