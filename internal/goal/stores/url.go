package stores

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/filestore"
	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// Location is a parsed store URL. It does not yet name a Goal.
type Location struct {
	Kind authority.Kind
	// Path is absolute, or empty for LoopX's default location.
	Path string
	// Server is the URL of a database server, without a password.
	Server string
	// Workbench is the name of a NoKV workbench.
	Workbench string
}

// Own reports whether l means LoopX's default location.
func (l Location) Own() bool { return l.Path == "" && l.Server == "" && l.Workbench == "" }

// Parse parses a store URL. Relative paths start at the working folder, and ~ is the home folder. Its errors are
// *failure.Refusal of KindUsage, with store_url_invalid or password_on_command_line. They never quote the URL, because it
// may contain a password.
func Parse(text string) (Location, error) {
	if pgurl.Is(text) {
		return parseServerURL(text)
	}
	scheme, path, found := strings.Cut(text, ":")
	if storename.IsMarkdown(text) {
		return Location{}, markdownNameError(scheme)
	}
	kind, _ := storename.Parse(scheme)
	isLocal := kind == authority.KindFile || kind == authority.KindSQLite
	switch name := strings.ToLower(scheme); {
	case isLocal:
	case !found:
		return Location{}, invalidURL("unknown store; use sqlite, journal or postgres, or a path as file:PATH or sqlite:PATH. cutover also takes markdown")
	case name == "nokv":
		if path == "" {
			return Location{}, invalidURL("a Goal in NoKV is named by its workbench: nokv:WORKBENCH")
		}
		return Location{Kind: authority.KindNoKV, Workbench: path}, nil
	case name == "archive", name == "backup":
		return Location{}, invalidURL("this command needs a store, and takes no archive or backup; verify checks those, and restore loads a backup")
	default:
		return Location{}, invalidURL("the name of a store must begin with journal:, sqlite:, postgres:// or nokv:")
	}
	if path == "" {
		return Location{Kind: kind}, nil
	}
	if strings.HasPrefix(path, "//") {
		path = "/" + strings.TrimLeft(path, "/")
		if filepath.VolumeName(path[1:]) != "" { // sqlite:///C:/x
			path = path[1:]
		}
	}
	path, _ = pathname.ExpandTyped(path)
	path = filepath.ToSlash(path)
	abs, err := filepath.Abs(path)
	if err != nil {
		return Location{}, err
	}
	if strings.HasSuffix(path, "/") {
		abs += "/" // it is meant as a folder even before it exists
	}
	return Location{Kind: kind, Path: abs}, nil
}

// parseServerURL parses a PostgreSQL URL. It refuses a password, because every process on the machine can see the
// command line. Passwords belong in PGPASSFILE, a service file or the environment.
func parseServerURL(text string) (Location, error) {
	at, err := pgurl.Parse(text)
	if err != nil {
		return Location{}, invalidURL(err.Error())
	}
	if at.HasPassword() {
		return Location{}, failure.Refuse(failure.KindUsage, "password_on_command_line",
			"the URL holds a password, and a command line is no place for one: put the URL into LOOPX_MIGRATE_POSTGRES, and name the store as postgres")
	}
	return Location{Kind: authority.KindPostgreSQL, Server: at.Conceal()}, nil
}

// markdownNameError refuses a name for Markdown files. Whoever types legacy is looking for the rehearsal's arm.
func markdownNameError(name string) error {
	err := invalidURL("Markdown files cannot be named as a store: `status` compares them with its store")
	if !strings.EqualFold(name, string(authority.KindLegacy)) {
		return err
	}
	return failure.AsRefusal(err).WithRemedy(
		"name a store; `rehearse --arms markdown,journal,sqlite` compares Markdown files with stores")
}

func invalidURL(sentence string) error {
	return failure.Refuse(failure.KindUsage, "store_url_invalid", "%s", sentence)
}

// Ref returns the reference to a Goal's store at this location. place may be nil if no runtime root is known;
// LoopX's default location then fails with KindUsage, runtime_root_required.
func (l Location) Ref(goal string, place *authority.Place) (driver.Ref, error) {
	ref := driver.Ref{Kind: l.Kind, Goal: goal, Server: l.Server, Workbench: l.Workbench}
	if l.Server != "" || l.Workbench != "" {
		return ref, nil
	}
	if l.Own() {
		if place == nil {
			return ref, failure.Refuse(failure.KindUsage, "runtime_root_required",
				"this means LoopX's default location, but neither --runtime-root nor --registry says where that is")
		}
		if l.Kind == authority.KindFile {
			ref.Path, ref.IdentityFile = place.Journal(), place.StoreIdentity()
		} else {
			ref.Path = place.Database()
		}
		return ref, nil
	}
	path := filepath.Clean(l.Path)
	folder := strings.HasSuffix(l.Path, "/") || isFolder(path)
	switch {
	case l.Kind == authority.KindSQLite && folder:
		path = filepath.Join(path, sqlitestore.DatabaseName(goal))
	case l.Kind == authority.KindFile && folder:
		path = filestore.DocumentPath(path, goal)
	}
	ref.Path = path
	if l.Kind == authority.KindFile {
		ref.IdentityFile = findIdentityFile(path, goal)
	}
	return ref, nil
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// CheckServerURL refuses a text that is neither empty nor the URL of a PostgreSQL server without a password.
func CheckServerURL(url string) error {
	if url == "" {
		return nil
	}
	at, err := Parse(url)
	if err == nil && at.Server == "" {
		return invalidURL("a PostgreSQL server is named as postgres://HOST/DATABASE")
	}
	return err
}
