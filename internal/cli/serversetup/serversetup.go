// Package serversetup finds what a PostgreSQL server and the hook still need before a Goal can move there.
package serversetup

import (
	"context"
	"encoding/json"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/writable"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// The reason codes for what is still missing.
const (
	NoTenant     = string(pgstore.ReasonTenant)
	NotInstalled = string(pgstore.ReasonNotInstalled)
	NeedsHook    = "needs_service_runtime"
)

// Examiner examines servers, and remembers the last one.
type Examiner struct {
	Executable string // this program, which tries the hook's login in a child process
	Now        func() time.Time
	known      *Report
}

// Forget discards what is known, after the server or a password has changed.
func (e *Examiner) Forget() { e.known = nil }

// Report is the result of examining the PostgreSQL server that a Goal is to move to.
type Report struct {
	url    string
	role   string
	checks pgstore.Checkup
	Err    error // why the server could not be examined
	login  HookLogin
}

// Examine runs pg doctor's checks and tries the hook's login, once for all previews of a command.
func (e *Examiner) Examine(ctx context.Context, url string) *Report {
	if known := e.known; known != nil && known.url == url {
		return known
	}
	s := &Report{url: url}
	server := pgstore.Server{DSN: url}
	if s.role, s.Err = pgstore.SessionRole(ctx, server); s.Err == nil {
		s.checks, s.Err = pgstore.Doctor(ctx, server, pgstore.DoctorOptions{Operator: s.role, Now: e.Now})
	}
	if s.Err == nil {
		s.login = e.TryHookLogin(ctx, pgurl.Effective(url))
	}
	e.known = s
	return s
}

func (s *Report) lacksSchema() bool {
	return slices.ContainsFunc(s.checks, func(c pgstore.Check) bool {
		return c.NeedsInstall && c.Name != "operator_rights" && c.Name != "runtime_rights"
	})
}

// Notes describes the problems of the server, and of the hook's connection to it. configured is the value of
// --postgres.
func (s *Report) Notes(configured string) (notes []cutover.Note) {
	add := func(label, text string) { notes = append(notes, cutover.Note{Label: label, Text: text}) }
	if s.Err != nil {
		add("Server", "could not be examined: "+diagnosis.Describe(s.Err))
	}
	if FormatToInstall(s.checks) == pgstore.FormatV1 {
		add("Schema", "is missing or outdated: "+InstallV1Command(s.url, configured))
	} else if s.lacksSchema() {
		add("Schema", "is missing or outdated: "+InstallCommand(s.url, configured))
	}
	for _, c := range s.checks {
		if !c.OK && c.Name == "operator_rights" && !s.lacksSchema() {
			add("Privileges", c.Detail+". If agents use this role, connect with an operator's URL. "+
				"Otherwise, as the owner of the tables, run loopx-migrate pg install --operator-role "+s.role+" --confirm")
		}
		if !c.OK && !c.NeedsInstall {
			add("Warning", "the server fails the check "+c.Name+" of pg doctor ("+c.Detail+"): "+c.Fix)
		}
	}
	if configured != "" && !pgurl.SameAddress(pgurl.Effective(configured), pgurl.Effective(s.url)) {
		add("Warning", "--postgres or LOOPX_MIGRATE_POSTGRES has another address than --to. Later commands use that one, so change or unset it after this command")
	}
	if names := pgurl.IgnoredVariables(); len(names) > 0 {
		add("Warning", "this program ignores "+strings.Join(names, ", "))
	}
	return append(notes, s.login.Notes()...)
}

// InstallCommand returns the command that installs the schema in a server. It names the server unless --postgres does.
func InstallCommand(url, configured string, options ...cmdline.Option) string {
	line := cmdline.New("pg install", options...).With(cmdline.On("confirm"))
	if url != configured {
		line = line.With(cmdline.Separate("postgres", url))
	}
	return line.Offer("loopx-migrate")
}

// InstallV1Command is InstallCommand for format v1.
func InstallV1Command(url, configured string) string {
	return InstallCommand(url, configured, cmdline.Separate("store-format", "v1"))
}

// FormatToInstall returns the format that pg install must be given to repair the failed checks, or "" if it needs none.
func FormatToInstall(checks pgstore.Checkup) authority.Format {
	for _, c := range checks {
		if c.NeedsInstall {
			return c.InstallFormat
		}
	}
	return ""
}

// InstallLine returns the pg install command that suits the server.
func (s *Report) InstallLine() cmdline.Line {
	return cmdline.Split(output.InstallArguments(pgstore.InstallOptions{Format: FormatToInstall(s.checks)}))
}

// HookLogin is the result of a trial connection with the settings that the hook's gateway will use.
type HookLogin struct {
	URL             string
	fault           string // empty if it succeeded, or could not be tried
	PasswordRefused bool   // the server refused the password
	otherDatabase   bool   // it reached another database
	// AgentsURLAdvice is set if the refused password may be an operator's, which agents must not get.
	AgentsURLAdvice string
}

// TryLoginAndReport connects to a server and prints the result as JSON. It runs in the child process that
// TryHookLogin starts. With a tenant, it also locates the database.
func TryLoginAndReport(ctx context.Context, url, tenant string) (*output.Answer, error) {
	var report hook.Login
	var err error
	if report.Identity, err = pgstore.InstalledIdentity(ctx, pgstore.Server{DSN: url}); err != nil {
		report.Fault, report.PasswordRefused = diagnosis.Describe(err), diagnosis.Of(err).IsWrongPassword()
	} else if tenant != "" {
		_ = examineDatabase(ctx, url, tenant, &report) // what could not be read stays empty
	}
	text, err := json.Marshal(report)
	return &output.Answer{Status: output.Done, Raw: text}, err
}

func examineDatabase(ctx context.Context, url, tenant string, report *hook.Login) (err error) {
	store, err := pgstore.Open(pgstore.Options{Server: pgstore.Server{DSN: url}, Tenant: tenant, GoalID: "any"})
	if err != nil {
		return err
	}
	defer storeops.Closing(store, &err)
	place, primary, err := store.Locate(ctx)
	if err != nil {
		return err
	}
	report.Place = place
	report.Primary = primary
	roles, err := writable.Roles(ctx, store)
	report.Obstacle = roles.Obstacle
	return err
}

// TryHookLogin connects to the server as the hook will, even if the hook is not installed yet. recorded is
// the Goal's own URL; a URL that was given to the hook overrides it.
func (e *Examiner) TryHookLogin(ctx context.Context, recorded string) HookLogin {
	home, err := os.UserHomeDir()
	if err != nil || runtime.GOOS == "windows" {
		return HookLogin{}
	}
	user := hook.User{Home: home}
	login := HookLogin{URL: user.Server(recorded)}
	report, err := user.TryLogin(ctx, e.Executable, login.URL)
	if err != nil {
		login.fault = "the attempt gave no result"
		return login
	}
	login.fault, login.PasswordRefused = report.Fault, report.PasswordRefused
	if login.PasswordRefused && login.URL == recorded {
		login.AgentsURLAdvice = user.AdviseAgentsURL(hasRuntimeRole(ctx, recorded))
	}
	if login.fault == "" && login.URL != recorded {
		own, err := pgstore.InstalledIdentity(ctx, pgstore.Server{DSN: recorded})
		login.otherDatabase = err == nil && own != report.Identity
	}
	return login
}

func hasRuntimeRole(ctx context.Context, url string) (has bool, err error) {
	store, err := pgstore.Open(pgstore.Options{Server: pgstore.Server{DSN: url}, Tenant: "any", GoalID: "any"})
	if err != nil {
		return false, err
	}
	defer storeops.Closing(store, &err)
	return store.HasRuntimeRole(ctx)
}

// Succeeded reports whether no fault was found.
func (l HookLogin) Succeeded() bool { return l.fault == "" && !l.otherDatabase }

// Notes describes the fault, if there is one.
func (l HookLogin) Notes() []cutover.Note {
	switch prefix, _ := pgurl.PasswordLine(l.URL); {
	case l.AgentsURLAdvice != "":
		text := "the hook cannot log in as " + pgurl.RoleOf(l.URL) + ": " + l.AgentsURLAdvice
		return []cutover.Note{{Label: human.WarningLabel, Text: text}}
	case l.PasswordRefused:
		return []cutover.Note{{Label: "Password", Text: "the hook reads it only from ~/.pgpass (mode 0600), which needs the line " + prefix +
			"PASSWORD (with a backslash before each colon or backslash in it)"}}
	case l.fault != "":
		return []cutover.Note{{Label: "Warning", Text: "the hook, which gets none of your environment, could not connect: " + l.fault}}
	case l.otherDatabase:
		return []cutover.Note{{Label: "Warning", Text: "the hook connects to another database for all Goals; change that with hook --postgres URL"}}
	}
	return nil
}

// RecordedURL returns the server URL that a Goal has recorded, or "" unless agents reach it directly in PostgreSQL.
func RecordedURL(flow *cutover.Flow) string {
	selected := fence.ReadSelector(flow.Place).Selection
	host, err := flow.Folder.LoadHost()
	if err != nil || selected == nil || selected.Provider != authority.KindPostgreSQL || selected.TenantID == storename.ServiceTenant {
		return ""
	}
	return host.Postgres
}

// IsHookInstalled reports whether the hook's files are installed for the user's LoopX. It does not test that
// the hook loads.
func IsHookInstalled(ctx context.Context, installation *loopx.Installation) bool {
	home, err := os.UserHomeDir()
	p, notFound := installation.Find(ctx)
	return err == nil && notFound == nil && p.Release != "" && hook.User{Home: home}.Check(p) == nil
}

// IsNeeded reports whether a preview failed because no tenant was given or pg install has not been run. A role
// that lacks a privilege cannot grant it to itself, and so does not count.
func IsNeeded(r *failure.Refusal) bool {
	if r == nil {
		return false
	}
	condition := diagnosis.Of(r.Err).Condition
	return r.Reason == NoTenant || r.Reason == NotInstalled && condition != diagnosis.Login || condition == diagnosis.NoSchema
}
