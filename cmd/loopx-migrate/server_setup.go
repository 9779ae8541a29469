package main

import (
	"context"
	"encoding/json"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/sharing/plain"
	"github.com/loopx-project/loopx-migrate/internal/stores/capability"
	"github.com/loopx-project/loopx-migrate/internal/stores/storename"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

const (
	reasonNoTenant     = string(pgstore.ReasonTenant)
	reasonNotInstalled = string(pgstore.ReasonNotInstalled)
	holdNeedsHook      = "needs_service_runtime"
)

// serverSetup is the result of examining the PostgreSQL server that a Goal is to move to.
type serverSetup struct {
	url    string
	role   string
	checks pgstore.Checkup
	err    error // why the server could not be examined
	login  hookLogin
}

// examineServer runs pg doctor's checks and tries the hook's login, once for all previews of a command.
func (e *env) examineServer(ctx context.Context, url string) *serverSetup {
	if known := e.cache.server; known != nil && known.url == url {
		return known
	}
	s := &serverSetup{url: url}
	server := pgstore.Server{DSN: url}
	if s.role, s.err = pgstore.SessionRole(ctx, server); s.err == nil {
		s.checks, s.err = pgstore.Doctor(ctx, server, pgstore.DoctorOptions{Operator: s.role, Now: e.now})
	}
	if s.err == nil {
		s.login = e.tryHookLogin(ctx, pgurl.Effective(url))
	}
	e.cache.server = s
	return s
}

func (s *serverSetup) lacksSchema() bool {
	return slices.ContainsFunc(s.checks, func(c pgstore.Check) bool {
		return fixedByInstall(c) && c.Name != "operator_rights" && c.Name != "runtime_rights"
	})
}

func fixedByInstall(c pgstore.Check) bool {
	return !c.OK && strings.HasPrefix(c.Fix, capability.InstallFix)
}

// notes describes the problems of the server, and of the hook's connection to it. configured is the value of
// --postgres.
func (s *serverSetup) notes(configured string) (notes []cutover.Note) {
	add := func(label, text string) { notes = append(notes, cutover.Note{Label: label, Text: text}) }
	if s.err != nil {
		add("Server", "could not be examined: "+diagnosis.Describe(s.err))
	}
	if s.lacksSchema() {
		add("Schema", "is missing or outdated: "+installCommand(s.url, configured))
	}
	for _, c := range s.checks {
		if !c.OK && c.Name == "operator_rights" && !s.lacksSchema() {
			add("Privileges", c.Detail+". As the owner of the tables, run loopx-migrate pg install --operator-role "+s.role+" --confirm")
		}
		if !c.OK && !fixedByInstall(c) {
			add("Warning", "the server fails the check "+c.Name+" of pg doctor ("+c.Detail+"): "+c.Fix)
		}
	}
	if configured != "" && !pgurl.SameAddress(pgurl.Effective(configured), pgurl.Effective(s.url)) {
		add("Warning", "--postgres or LOOPX_MIGRATE_POSTGRES has another address than --to. Later commands use that one, so change or unset it after this command")
	}
	if names := pgurl.IgnoredVariables(); len(names) > 0 {
		add("Warning", "this program ignores "+strings.Join(names, ", "))
	}
	return append(notes, s.login.notes()...)
}

// installCommand returns the command that installs the schema in a server. It names the server unless --postgres does.
func installCommand(url, configured string) string {
	words := []string{"loopx-migrate", "pg", "install", "--confirm"}
	if url != configured {
		words = append(words, "--postgres", url)
	}
	return screen.Shell(words)
}

// hookLogin is the result of a trial connection with the settings that the hook's gateway will use.
type hookLogin struct {
	url             string
	fault           string // empty if it succeeded, or could not be tried
	passwordRefused bool   // the server refused the password
	otherDatabase   bool   // it reached another database
}

// tryLoginAndReport connects to a server and prints the result as JSON. It runs in the child process that
// tryHookLogin starts. With a tenant, it also locates the database.
func tryLoginAndReport(ctx context.Context, url, tenant string) (*answer.Answer, error) {
	var report plain.Login
	var err error
	if report.Identity, err = pgstore.InstalledIdentity(ctx, pgstore.Server{DSN: url}); err != nil {
		report.Fault, report.PasswordRefused = diagnosis.Describe(err), diagnosis.Of(err).IsWrongPassword()
	} else if tenant != "" {
		report.Place, report.Primary, _ = locateDatabase(ctx, url, tenant) // both stay empty after an error
	}
	text, err := json.Marshal(report)
	return &answer.Answer{Status: answer.Done, Raw: text}, err
}

func locateDatabase(ctx context.Context, url, tenant string) (place, primary string, err error) {
	store, err := pgstore.Open(pgstore.Options{Server: pgstore.Server{DSN: url}, Tenant: tenant, GoalID: "any"})
	if err != nil {
		return "", "", err
	}
	defer side.Closing(store, &err)
	return store.Locate(ctx)
}

// tryHookLogin connects to the server as the hook will, even if the hook is not installed yet. recorded is
// the Goal's own URL; a URL that was given to the hook overrides it.
func (e *env) tryHookLogin(ctx context.Context, recorded string) hookLogin {
	home, err := os.UserHomeDir()
	if err != nil || runtime.GOOS == "windows" {
		return hookLogin{}
	}
	user := plain.User{Home: home}
	login := hookLogin{url: user.Server(recorded)}
	report, err := user.TryLogin(ctx, e.executablePath, login.url)
	if err != nil {
		login.fault = "the attempt gave no result"
		return login
	}
	login.fault, login.passwordRefused = report.Fault, report.PasswordRefused
	if login.fault == "" && login.url != recorded {
		own, err := pgstore.InstalledIdentity(ctx, pgstore.Server{DSN: recorded})
		login.otherDatabase = err == nil && own != report.Identity
	}
	return login
}

func (l hookLogin) succeeded() bool { return l.fault == "" && !l.otherDatabase }

func (l hookLogin) notes() []cutover.Note {
	switch prefix, _ := pgurl.PasswordLine(l.url); {
	case l.passwordRefused:
		return []cutover.Note{{Label: "Password", Text: "the hook reads it only from ~/.pgpass (mode 0600), which needs the line " + prefix +
			"PASSWORD (with a backslash before each colon or backslash in it)"}}
	case l.fault != "":
		return []cutover.Note{{Label: "Warning", Text: "the hook, which gets none of your environment, could not connect: " + l.fault}}
	case l.otherDatabase:
		return []cutover.Note{{Label: "Warning", Text: "the hook connects to another database for all Goals; change that with hook --postgres URL"}}
	}
	return nil
}

// recordedServer returns the server URL that the selected Goal has recorded, or "" unless agents reach the
// Goal directly in PostgreSQL.
func (e *env) recordedServer(g globals) string {
	flow, err := e.openFlow(g)
	if err != nil {
		return "" // the hook serves every Goal, and is also installed outside any project
	}
	selected := fence.ReadSelector(flow.Place).Selection
	host, err := flow.Folder.LoadHost()
	if err != nil || selected == nil || selected.Provider != authority.KindPostgreSQL || selected.TenantID == storename.ServiceTenant {
		return ""
	}
	return host.Postgres
}

// showHookLogin adds notes to an answer if the hook cannot connect to the selected Goal's server.
func (e *env) showHookLogin(ctx context.Context, g globals, a *answer.Answer) {
	if url := e.recordedServer(g); url != "" {
		showNotes(a, "", e.tryHookLogin(ctx, url).notes())
	}
}

func showNotes(a *answer.Answer, title string, notes []cutover.Note) {
	if len(notes) == 0 {
		return
	}
	t := screen.Pairs(title)
	for _, note := range notes {
		t.Add(note.Label, note.Text)
	}
	earlier, _ := a.Facts["notes"].([]cutover.Note)
	a.Fact("notes", slices.Concat(earlier, notes))
	a.Show(t)
}

// hookIsInstalled reports whether the hook's files are installed for the user's LoopX. It does not test that
// the hook loads.
func hookIsInstalled(ctx context.Context, installation *loopx.Installation) bool {
	home, err := os.UserHomeDir()
	p, notFound := installation.Find(ctx)
	return err == nil && notFound == nil && p.Release != "" && plain.User{Home: home}.Check(p) == nil
}
