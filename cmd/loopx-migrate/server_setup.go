package main

import (
	"cmp"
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
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/plain"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/storename"
	"github.com/loopx-project/loopx-migrate/manifest"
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
	if s.checks, s.err = pgstore.Doctor(ctx, pgstore.Server{DSN: url}, pgstore.DoctorOptions{Now: e.now}); s.err == nil {
		s.login = e.tryHookLogin(ctx, pgurl.Effective(url))
	}
	e.cache.server = s
	return s
}

func (s *serverSetup) lacksSchema() bool { return slices.ContainsFunc(s.checks, fixedByInstall) }

func fixedByInstall(c pgstore.Check) bool { return !c.OK && strings.Contains(c.Fix, "pg install") }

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
		if !c.OK && !fixedByInstall(c) {
			add("Warning", "the server fails the check "+c.Name+" of pg doctor ("+c.Detail+"): "+c.Fix)
		}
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
// tryHookLogin starts.
func tryLoginAndReport(ctx context.Context, url string) (*answer.Answer, error) {
	var report plain.Login
	var err error
	if report.Identity, err = pgstore.InstalledIdentity(ctx, pgstore.Server{DSN: url}); err != nil {
		report.Fault, report.PasswordRefused = diagnosis.Describe(err), diagnosis.Of(err) == diagnosis.WrongPassword
	}
	text, err := json.Marshal(report)
	return &answer.Answer{Status: answer.Done, Raw: text}, err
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
	a.Fact("notes", notes)
	a.Show(t)
}

// hookIsInstalled reports whether the hook's files are installed for the user's LoopX. It does not test that
// the hook loads.
func hookIsInstalled(ctx context.Context, installation *loopx.Installation) bool {
	home, err := os.UserHomeDir()
	p, notFound := installation.Find(ctx)
	return err == nil && notFound == nil && p.Release != "" && plain.User{Home: home}.Check(p) == nil
}

// needsServerSetup reports whether a preview failed because no tenant was given or pg install has not been run.
func needsServerSetup(r *hold.Refusal) bool {
	return r != nil && (r.Reason == reasonNoTenant || r.Reason == reasonNotInstalled || diagnosis.Of(r.Err).Condition == diagnosis.NoSchema)
}

// showMissingPrerequisites lists all that a move to PostgreSQL still needs, after the first missing item has
// stopped the preview. It returns the command's error.
func (e *env) showMissingPrerequisites(ctx context.Context, g globals, r cutover.Request, a *answer.Answer, err error) error {
	var notes []cutover.Note
	add := func(label, text string) { notes = append(notes, cutover.Note{Label: label, Text: text}) }
	accepted := func(code string) bool {
		return slices.ContainsFunc(r.Accept, func(a manifest.Accepted) bool { return a.Hold == code })
	}
	refusal := hold.AsRefusal(err)
	if refusal.Reason == reasonNoTenant {
		add("Tenant", "is a name of your choice for your Goals in this database: --tenant NAME")
	} else {
		a.Ways, a.Idle, a.Next = nil, false, []string{"pg", "install"}
		if r.To.Server != g.postgres {
			a.Next = append(a.Next, "--postgres="+r.To.Server)
		}
		err = &hold.Refusal{Kind: hold.KindRefused, Reason: reasonNotInstalled, Sentence: refusal.Sentence}
	}
	if r.To.Tenant == "" && e.asSubcommand == nil { // a plain preview's usage error contacts no server
		add("Schema", "must be installed once in each database: "+installCommand(r.To.Server, g.postgres))
	} else {
		notes = append(notes, e.examineServer(ctx, r.To.Server).notes(g.postgres)...)
	}
	if r.Demand.File == "" && !accepted(hold.RehearsalMissing) {
		add("Rehearsal", "tries the move on a copy: loopx-migrate rehearse --arms postgresql --out FILE, then add --rehearsal FILE")
	}
	if !hookIsInstalled(ctx, g.installation) {
		add("Hook", "lets plain loopx reach PostgreSQL: loopx-migrate hook --confirm")
	}
	showNotes(a, "Still needed to move "+cmp.Or(e.globals.GoalID, "the Goal")+" to PostgreSQL", notes)
	return err
}
