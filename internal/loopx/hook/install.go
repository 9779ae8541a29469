package hook

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// Plan is an installation or a removal of the hook.
type Plan struct {
	// Write and Remove are all files that change.
	Write, Remove []string
	// Program is the loopx-migrate that the hook starts as its gateway, and Postgres the URL that it passes.
	Program, Postgres string

	user     User
	pthPaths []string
}

// Digest identifies the plan.
func (p Plan) Digest() authority.Digest {
	text, _ := versioned.CanonicalJSON(p) // it has only strings
	return authority.DigestOf(text)
}

// PlanInstall plans the installation into a LoopX. program is the path of loopx-migrate. An empty postgres keeps an
// earlier URL.
func (u User) PlanInstall(p loopx.Program, program, postgres string) (Plan, error) {
	sites, err := findSitePackagesForHook(p)
	if err != nil {
		return Plan{}, err
	}
	if err := CheckPermanent(program); err != nil {
		return Plan{}, err
	}
	earlier, err := u.readSettings()
	if _, newer := errors.AsType[*versioned.NewerError](err); newer {
		return Plan{}, err
	}
	plan := Plan{Program: program, Postgres: cmp.Or(postgres, earlier.Postgres), user: u, pthPaths: earlier.Lines}
	for _, site := range sites {
		if !fileHasContent(filepath.Join(site, pthName), pthFileContent()) && !gateway.CanWrite(site) {
			if u.userSite(site) == site {
				return Plan{}, failure.Refuse(failure.KindRefused, "no_permission", "you cannot write to %s", site).
					WithRemedy("have its owner run this command first, or use exec")
			}
			site = u.userSite(site)
		}
		path := filepath.Join(site, pthName)
		if !fileHasContent(path, pthFileContent()) {
			plan.Write = append(plan.Write, path)
		}
		if !slices.Contains(plan.pthPaths, path) {
			plan.pthPaths = append(plan.pthPaths, path)
		}
	}
	if text, err := settingsFormat.Encode(plan.settings()); err != nil || !fileHasContent(u.path(settingsName), text) {
		plan.Write = append(plan.Write, u.path(settingsName))
	}
	for _, f := range hookFiles() {
		if !fileHasContent(u.path(f.name), f.content) || f.name == loaderName && u.Check(p) != nil {
			plan.Write = append(plan.Write, u.path(f.name))
		}
	}
	return plan, nil
}

func (p Plan) settings() settings {
	s := settings{Schema: settingsFormat.Schema, Program: p.Program, Home: p.user.Home, Postgres: p.Postgres, Wait: true,
		Lines: p.pthPaths, Files: map[string]authority.Digest{}}
	for _, f := range hookFiles() {
		s.Files[f.name] = authority.DigestOf(f.content)
	}
	return s
}

// Apply carries a plan out. After an interruption, a new plan has what is left to do.
func (p Plan) Apply() error {
	for _, path := range p.Remove {
		if err := atomicfile.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if len(p.Write) == 0 {
		_ = faultio.Remove(p.user.dir()) // only if it is empty
		return nil
	}
	// Write the settings first: they list the .pth files, so that a removal can find every one.
	if err := p.writeStateFiles(); err != nil {
		return err
	}
	for _, path := range p.pthPaths {
		if !slices.Contains(p.Write, path) {
			continue
		}
		if err := atomicfile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		if err := writeWithMode(path, 0o644, pthFileContent()); err != nil {
			return err
		}
	}
	return nil
}

func (p Plan) writeStateFiles() error {
	u := p.user
	if err := errors.Join(atomicfile.MkdirAll(u.dir(), 0o700), os.Chmod(u.dir(), 0o700)); err != nil {
		return err
	}
	if err := settingsFormat.Write(u.path(settingsName), p.settings()); err != nil {
		return err
	}
	for _, f := range hookFiles() {
		if err := writeWithMode(u.path(f.name), 0o600, f.content); err != nil {
			return err
		}
	}
	return nil
}

// writeWithMode replaces a file and sets its mode, regardless of the umask and the folder's own mode.
func writeWithMode(path string, mode fs.FileMode, content []byte) error {
	if err := atomicfile.Replace(path, mode, content); err != nil {
		return err
	}
	return os.Chmod(path, mode)
}

// Refresh replaces the files that another release has installed, and keeps the settings. The .pth files never change.
func (u User) Refresh() error {
	s, err := u.readSettings()
	if err != nil || !pathname.Exists(u.path(loaderName)) || !slices.ContainsFunc(hookFiles(), s.lacks) {
		return err
	}
	return Plan{Program: s.Program, Postgres: s.Postgres, user: u, pthPaths: s.Lines}.writeStateFiles()
}
