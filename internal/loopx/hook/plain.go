// Package hook installs the hook into a LoopX installation, so that plain loopx commands reach shared Goals without
// loopx-migrate exec.
//
// A constant .pth file in LoopX's site-packages runs loader.py from the user's state directory. The loader's presence
// is the user's consent: without it the .pth file does nothing. The loader makes LoopX's Node.js process load
// plain.cjs, which loads the gateway's hook and starts a gateway on demand. LoopX supports none of this.
package hook

import (
	"bytes"
	_ "embed"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

var (
	//go:embed loader.py
	loader []byte
	//go:embed plain.cjs
	entryScript []byte
)

const (
	pthName      = "loopx_migrate.pth"
	loaderName   = "loader.py"
	settingsName = "gateway.json" // the hook reads it too
)

// finder is the code that the .pth file runs in every Python process of the installation. It imports nothing, and
// leaves runLoader uncompiled, until LoopX's control plane is imported. Installed .pth files outlive upgrades of this
// program, so never change finder or runLoader.
const finder = `class Finder:
 def find_spec(self, name, path=None, target=None):
  if name == "loopx.control_plane": exec(run, {"sys": sys})
sys.meta_path.insert(0, Finder())
`

// runLoader runs loader.py, but only if no other user can have written it.
const runLoader = `try:
 if "loopx_migrate_loader" not in sys.modules:
  import os
  loader = sys.modules["loopx_migrate_loader"] = type(sys)("loopx_migrate_loader")
  loader.__file__ = file = os.path.expanduser("~/.local/state/loopx-migrate/plain/loader.py")
  if all(s.st_uid == os.geteuid() and not s.st_mode & 0o022 for s in map(os.stat, (file, os.path.dirname(file)))):
   with open(file, "rb") as source: code = compile(source.read(), file, "exec")
   exec(code, vars(loader))
except Exception: pass
`

func pthFileContent() []byte {
	return []byte("# Installed by loopx-migrate hook; loopx-migrate hook --remove removes it.\nimport sys; exec(" +
		strconv.Quote(finder) + ", {\"sys\": sys, \"run\": " + strconv.Quote(runLoader) + "})\n")
}

// hookFile is a file that is installed in the user's state directory.
type hookFile struct {
	name    string
	content []byte
}

// hookFiles lists the files to install. The loader comes last, because it activates the others.
func hookFiles() []hookFile {
	return []hookFile{{"hook.cjs", gateway.Hook()}, {"plain.cjs", entryScript}, {loaderName, loader}}
}

var settingsFormat = versioned.Format{Schema: "loopx_migrate_plain_settings_v1"}

// settings are the options with which the user installed the hook.
type settings struct {
	Schema   string `json:"schema_version"`
	Program  string `json:"program"` // the path of loopx-migrate
	Home     string `json:"home"`
	Postgres string `json:"postgres,omitempty"` // without a password; empty for each Goal's own URL
	Wait     bool   `json:"wait"`               // for the hook: commands wait through a freeze
	// Lines are the paths of the installed .pth files.
	Lines []string `json:"lines"`
	// Files has the digest of each hookFile, so that a damaged file can be told from one that another release installed.
	Files map[string]authority.Digest `json:"files_sha256"`
}

// lacks reports whether another version of the file was installed.
func (s settings) lacks(f hookFile) bool { return s.Files[f.name] != authority.DigestOf(f.content) }

// User is the user for whom the hook is installed, identified by the home folder.
type User struct{ Home string }

func (u User) dir() string { return filepath.Join(u.Home, ".local", "state", "loopx-migrate", "plain") }

func (u User) path(name string) string { return filepath.Join(u.dir(), name) }

func (u User) readSettings() (s settings, err error) {
	err = settingsFormat.Read(u.path(settingsName), &s)
	return s, err
}

// Consented reports whether the user has installed the hook, even if it is now broken.
func (u User) Consented() bool {
	return slices.ContainsFunc([]string{settingsName, loaderName}, func(name string) bool {
		_, err := os.Lstat(u.path(name))
		return !errors.Is(err, fs.ErrNotExist)
	})
}

func fileHasContent(path string, content []byte) bool {
	text, err := system.ReadFile(path)
	return err == nil && bytes.Equal(text, content)
}
