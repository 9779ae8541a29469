//go:build unix

package dialog

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/engine/prune"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

// fakeProgram answers the commands of a dialog about the Goal shop, and records those that change something.
type fakeProgram struct {
	holds           []hold.Hold // they block a move until its flags resolve them
	holdsAfterLease []hold.Hold // they replace holds when a preview has waited for leases
	leftovers       []prune.Leftover
	server          string // the URL of the target
	needsTenant     bool
	needsSchema     bool
	lacksPassword   bool // the hook's login is refused
	isHookInstalled bool
	isUnfinished    bool              // a migration is open, so that rollback is refused
	isPublished     bool              // that migration cannot be aborted
	isOtherFolder   bool              // a restore finds no sign of the project
	storesDiffer    bool              // compare fails, also when it is executed
	hookCures       bool              // installing the hook ends its hold
	failures        map[string]string // the reason with which each of these commands fails when it is executed

	executed []string
}

func (p *fakeProgram) run(_ context.Context, s *Command) *Outcome {
	line := s.step()
	name := strings.Join(line.Words, " ")
	o := &Outcome{Answer: &output.Answer{Command: name, Tables: []screen.Table{{}}}, Choice: locate.Choice{GoalID: "shop"}}
	switch executes := line.Has("execute") || name == "rehearse"; {
	case p.storesDiffer:
		o.Result.Plan = &cutover.Plan{Command: name}
		o.Refuse(failure.Refuse(failure.KindDiffers, "parity_differs", "the stores differ"))
		if executes {
			p.executed = append(p.executed, name)
		}
	case executes && p.failures[name] != "":
		o.Refuse(failure.Refuse(failure.KindRefused, p.failures[name], "it has failed"))
	case executes:
		p.isHookInstalled = p.isHookInstalled || name == "hook"
		p.executed = append(p.executed, strings.Join(cmdline.New(name, line.Select("free")...).Argv(), " "))
		p.needsSchema = p.needsSchema && name != "pg install"
		o.Status, o.Health.Summary = output.Done, "agents can work"
		o.Rehearsal = &evidence.Rehearsal{}
		p.isUnfinished = false
		if name == "resume" {
			o.Result = cutover.Result{Command: name, Phase: manifest.PhasePromoted}
		}
	case name == "prune" && !line.Has("free"):
		o.Leftovers = p.leftovers
	case name == "hook" && p.isHookInstalled:
	case name == "rollback" && p.isUnfinished:
		o.Refuse(failure.Refuse(failure.KindRefused, "wrong_phase", "its move has not finished"))
		o.Unfinished = &records.UnfinishedMove{}
	case name == "abort" && p.isPublished:
		o.Refuse(failure.Refuse(failure.KindRefused, "already_published", "it has already moved"))
	case name == "cutover" && p.needsTenant && !s.Line.Has("tenant"):
		o.Refuse(failure.Refuse(failure.KindUsage, serversetup.NoTenant, "no tenant was given"))
	case name == "cutover" && p.needsSchema:
		o.Refuse(failure.Refuse(failure.KindRefused, serversetup.NotInstalled, "the schema is missing"))
	default:
		p.preview(line, o)
	}
	return o
}

func (p *fakeProgram) preview(line cmdline.Line, o *Outcome) {
	o.Result.Plan = &cutover.Plan{Command: o.Command}
	if p.isOtherFolder {
		o.Result.Plan.Limits = map[string]string{"new_project": "true"}
	}
	if line.Has("wait") {
		p.holds = p.holdsAfterLease
	}
	standing := slices.DeleteFunc(slices.Clone(p.holds), func(h hold.Hold) bool {
		isCured := h.Code == serversetup.NeedsHook && p.hookCures && p.isHookInstalled
		return isCured || resolves(line, h)
	})
	if len(standing) > 0 && o.Command != "hook" && o.Command != "pg install" {
		o.Refuse(&failure.Refusal{Kind: failure.KindRefused, Reason: standing[0].Code, Holds: standing})
		return
	}
	o.NextLine = line.With(cmdline.On("execute"))
}

// resolves reports whether a command's flags resolve a hold.
func resolves(line cmdline.Line, h hold.Hold) bool {
	switch h.Code {
	case hold.ModeUnsaid:
		return line.Has("handoff-mode")
	case hold.WritersRunning:
		return line.Has("writers-stopped")
	case hold.RehearsalMissing:
		if line.Has("rehearsal") {
			return true
		}
	}
	return line.HasValue("accept", h.Code) || line.HasValue("accept", h.Code+":"+h.Record)
}

// newDialog returns a dialog for the typed command, in an empty home.
func (p *fakeProgram) newDialog(t *testing.T, typed string, user *operator) *Dialog {
	t.Setenv("HOME", t.TempDir())
	report := `{}`
	if p.lacksPassword {
		report = `{"fault": "no password", "password_refused": true}`
	}
	logsIn := filepath.Join(t.TempDir(), "logs-in")
	require.NoError(t, os.WriteFile(logsIn, []byte("#!/bin/sh\necho '"+report+"'\n"), 0o700))
	e := &Env{
		Typed:    cmdline.Split(strings.Fields(typed)),
		Run:      p.run,
		OpenFlow: func(*Command) (*cutover.Flow, error) { return nil, errors.New("the Goal is not on disk") },
		Servers:  &serversetup.Examiner{Executable: logsIn, Now: time.Now},
		Progress: screen.NewMeter(io.Discard, time.Now),
	}
	return New(e, Options{Out: user, Terminal: user, Executes: true, Server: p.server})
}

// newServer returns the URL of a prepared database, whose password this process has in PGPASSWORD.
func newServer(t *testing.T) string {
	db := pgtest.New(t)
	options := pgstore.InstallOptions{Identity: pgstore.NewIdentity()}
	_, err := pgstore.Install(t.Context(), pgstore.Server{DSN: db.DSN(pgtest.Admin)}, options)
	require.NoError(t, err)
	t.Setenv("PGPASSWORD", db.Password())
	return db.DSN(pgtest.Admin)
}

// operator is a terminal at which every question but one is agreed to, so that no later "no" hides an ignored one.
type operator struct {
	question string // text that is printed with that question
	reply    string // empty for the end of the input
	hangsUp  bool   // the input also ends at every later question
	onAsked  func()

	unread   strings.Builder // what was printed since the last reply
	wasAsked bool
	asked    []string // what was printed up to each question
}

func (o *operator) Write(text []byte) (int, error) { return o.unread.Write(text) }

func (o *operator) Read(line []byte) (int, error) {
	shown := strings.Join(strings.Fields(o.unread.String()), " ")
	o.unread.Reset()
	o.asked = append(o.asked, shown)
	reply := "\n" // takes the suggestion
	switch {
	case o.wasAsked && o.hangsUp:
		reply = ""
	case !o.wasAsked && strings.Contains(shown, o.question):
		o.wasAsked, reply = true, o.reply
		if o.onAsked != nil {
			o.onAsked()
		}
	case strings.HasSuffix(shown, "[y/N]"):
		reply = "y\n"
	}
	if reply == "" {
		return 0, io.EOF
	}
	return copy(line, reply), nil
}

// runTyped runs the dialog of the typed command, as the program chooses it. The tests judge what was executed, and not
// how the dialog has ended.
func runTyped(t *testing.T, d *Dialog) {
	ctx, shop := t.Context(), []discovery.Found{{ID: "shop", Set: &locate.Set{}}}
	request := request.Request{Command: d.Typed.Name()}
	switch name, all := d.Typed.Name(), d.Typed.Has("all"); {
	case name == "join":
		d.LoopX = newInstalledLoopX(t)
		d.OfferHook(ctx, locate.Choice{}, newSharedGoal(t, d.LoopX))
	case name == "prune" && all:
		_, _ = d.PruneAll(ctx, shop)
	case name == "prune":
		_, _ = d.PruneOne(ctx, locate.Choice{})
	case name == "export" && all:
		_, _ = d.ExportAll(ctx, "backups", shop)
	case name == "restore" && all:
		source := RestoreSource{Choice: backup.Choice{GoalID: "shop", File: &backup.File{}}}
		_, _ = d.RestoreAll(ctx, request, t.TempDir(), []RestoreSource{source}, nil)
	case all:
		_, _ = d.MoveAll(ctx, request, time.Time{}, shop)
	default:
		_, _, _ = d.Confirm(ctx, locate.Choice{})
	}
}

// newInstalledLoopX returns a LoopX as pip leaves it, whose release is known without running it.
func newInstalledLoopX(t *testing.T) *loopx.Installation {
	prefix := t.TempDir()
	program := filepath.Join(prefix, "bin", "loopx")
	require.NoError(t, os.MkdirAll(filepath.Join(prefix, "lib/python3.11/site-packages/loopx-2.1.1.dist-info"), 0o700))
	require.NoError(t, os.Mkdir(filepath.Dir(program), 0o700))
	require.NoError(t, os.WriteFile(program, []byte("#!/bin/false\nfrom loopx import main\n"), 0o700))
	return &loopx.Installation{Program: program}
}

func newSharedGoal(t *testing.T, installed *loopx.Installation) *cutover.Flow {
	place, err := authority.NewPlace(t.TempDir(), "shop")
	require.NoError(t, err)
	selection := fence.Selection{Provider: authority.KindPostgreSQL, GoalID: "shop", TenantID: "acme"}
	selection.StoreIdentity = pgstore.NewIdentity()
	require.NoError(t, os.Mkdir(filepath.Join(place.Root(), "authority"), 0o700))
	require.NoError(t, fence.Select(place, selection))
	return &cutover.Flow{Place: place, LoopX: installed}
}

// listChanges returns what a dialog has changed: the commands that it executed, and the file of passwords.
func (p *fakeProgram) listChanges() string {
	if _, err := os.Stat(filepath.Join(os.Getenv("HOME"), ".pgpass")); err == nil {
		return strings.Join(append([]string{".pgpass"}, p.executed...), ", ")
	}
	return strings.Join(p.executed, ", ")
}

func heldBy(codes ...string) (holds []hold.Hold) {
	for _, code := range codes {
		isAcceptable := !slices.Contains([]string{hold.ModeUnsaid, hold.WritersRunning, hold.LeaseActive}, code)
		holds = append(holds, hold.Hold{Code: code, Record: "todo_1", Detail: "it was found", Acceptable: isAcceptable})
	}
	return holds
}

var (
	oldCopy       = prune.Leftover{Name: "quarantine/a", Bytes: 1}
	originalStore = prune.Leftover{Name: "retired/b", Bytes: 1, Needed: "a rollback", Hold: RollbackGivenUp}
	originalFiles = prune.Leftover{Name: "frozen/c", Needed: "a rollback", Hold: RollbackGivenUp}
)

// questionCase is a question, and a command that asks it.
type questionCase struct {
	typed, question string
	program         fakeProgram
	takesText       bool // "n" is no refusal, so that only the end of the input is tried
	withAll         bool // the command with --all asks the same
	// What is changed if every question is agreed to, and if all but this one are. afterNo is empty unless the
	// question offers something extra.
	afterYes, afterNo string
	before            string // what earlier questions have changed
}

// questions has every question of the package.
var questions = []questionCase{
	{typed: "cutover", question: "Migrate now?", afterYes: "cutover"},
	{typed: "cutover --all", question: "Migrate 1 Goal now?", afterYes: "cutover"},
	{typed: "rollback", question: "Roll back now?", afterYes: "rollback"},
	{typed: "rollback --all", question: "Roll back 1 Goal now?", afterYes: "rollback"},
	{typed: "rollback", question: "Abort now?", program: fakeProgram{isUnfinished: true}, afterYes: "abort"},
	{typed: "rollback", question: "Resume now?", afterYes: "resume, rollback",
		program: fakeProgram{isUnfinished: true, isPublished: true}},
	{typed: "compare", question: "Record this comparison now?", afterYes: "compare"},
	{typed: "compare", question: "Record that?", program: fakeProgram{storesDiffer: true}, afterYes: "compare"},
	{typed: "export --all", question: "Back up 1 Goal now?", afterYes: "export"},
	{typed: "restore --all", question: "Restore 1 Goal now?", afterYes: "restore"},
	{typed: "restore", question: "Make it the Goal's project?", afterYes: "restore",
		program: fakeProgram{isOtherFolder: true}},

	{typed: "cutover", question: "Handoff mode?", takesText: true, withAll: true, afterYes: "cutover",
		program: fakeProgram{holds: heldBy(hold.ModeUnsaid)}},
	{typed: "cutover", question: "Accept this hold?", withAll: true, afterYes: "cutover",
		program: fakeProgram{holds: heldBy("text_over_500")}},
	{typed: "restore", question: "Accept this hold?", withAll: true, afterYes: "restore",
		program: fakeProgram{holds: heldBy("commands_in_backup")}},
	{typed: "cutover", question: "Confirm that they are stopped", withAll: true, afterYes: "cutover",
		program: fakeProgram{holds: heldBy(hold.WritersRunning)}},
	{typed: "cutover", question: "LoopX 1.1.0 or earlier last wrote", withAll: true, afterYes: "cutover",
		program: fakeProgram{holds: heldBy(hold.OldRelease)}},
	{typed: "cutover", question: "Wait for 1 lease", withAll: true, afterYes: "cutover",
		program: fakeProgram{holds: heldBy(hold.LeaseActive)}},
	{typed: "cutover", question: "Confirm that they are stopped, and migrate?", afterYes: "cutover",
		program: fakeProgram{holds: heldBy(hold.LeaseActive), holdsAfterLease: heldBy(hold.WritersRunning)}},

	{typed: "cutover", question: "Tenant?", takesText: true, withAll: true, afterYes: "cutover",
		program: fakeProgram{needsTenant: true}},
	{typed: "cutover --all", question: "Run pg install now?", afterYes: "pg install, cutover",
		program: fakeProgram{needsSchema: true}},
	{typed: "cutover", question: "Prepare now?", afterYes: everyStep + ", cutover", program: newUnpreparedProgram()},
	{typed: "cutover", question: "Migrate now?", afterYes: everyStep + ", cutover", afterNo: everyStep,
		before: everyStep, program: newUnpreparedProgram()},
	{typed: "cutover", question: "Accept this hold?", afterYes: everyStep + ", cutover", afterNo: "pg install",
		before: "pg install", program: newUnpreparedProgram("text_over_500")},
	{typed: "cutover", question: "Handoff mode?", afterYes: everyStep + ", cutover", afterNo: "pg install",
		before: "pg install", program: newUnpreparedProgram(hold.ModeUnsaid), takesText: true},

	{typed: "hook", question: "Install the hook now?", afterYes: "hook"},
	{typed: "hook --remove", question: "Remove the hook now?", afterYes: "hook"},
	{typed: "join", question: "Install the hook now?", afterYes: "hook"},
	{typed: "cutover --all", question: "Install the hook now?",
		afterYes: "hook, cutover", afterNo: "cutover",
		program: fakeProgram{holds: heldBy(serversetup.NeedsHook), server: "postgres:///unused"}},
	{typed: "cutover --all", question: "Store the password now?",
		afterYes: ".pgpass, cutover", afterNo: "cutover",
		program: fakeProgram{holds: heldBy(serversetup.NeedsHook), isHookInstalled: true, lacksPassword: true}},

	{typed: "prune", question: "Remove 1 B now?", withAll: true, afterYes: "prune --free quarantine/a",
		program: fakeProgram{leftovers: []prune.Leftover{oldCopy}}},
	{typed: "prune", question: "Give up the rollback?", withAll: true,
		afterYes: "prune --free quarantine/a --free retired/b", afterNo: "prune --free quarantine/a",
		program: fakeProgram{leftovers: []prune.Leftover{oldCopy, originalStore}}},
	{typed: "prune --accept rollback_given_up", question: "Give up the rollback now?", withAll: true,
		afterYes: "prune --free frozen/c",
		program:  fakeProgram{leftovers: []prune.Leftover{originalFiles}}},
}

func TestNothingIsExecutedAfterADeclinedQuestion(t *testing.T) {
	for _, q := range questions {
		t.Run(q.typed+": "+q.question, func(t *testing.T) {
			if p := &q.program; p.needsTenant || p.needsSchema || p.lacksPassword { // these dialogs connect to it
				p.server = newServer(t)
			}
			q.check(t, q.typed)
			if q.withAll {
				q.check(t, q.typed+" --all")
			}
		})
	}
}

// check runs a command once for each reply to the question.
func (q questionCase) check(t *testing.T, typed string) {
	try := func(keys, reply string, hangsUp bool, want string) {
		program, user := q.program, &operator{question: q.question, reply: reply, hangsUp: hangsUp}

		runTyped(t, program.newDialog(t, typed, user))

		assert.True(t, user.wasAsked, "%s: the question was not asked", typed)
		assert.Equal(t, want, program.listChanges(), "%s: what was changed after %s", typed, keys)
	}
	if q.takesText {
		try("Enter", "\n", false, q.afterYes)
	} else {
		try("yes", "y\n", false, q.afterYes)
		try("no", "n\n", false, q.afterNo)
		try("Enter", "\n", false, q.afterNo)
	}
	try("one Ctrl-D", "", false, q.afterNo)
	try("the end of the input", "", true, q.before)
}

func TestYesAcceptsOnlyTheHoldsThatWereShown(t *testing.T) {
	for _, typed := range []string{"cutover", "cutover --all"} {
		t.Run(typed, func(t *testing.T) {
			program := &fakeProgram{holds: heldBy("text_over_500")}
			user := &operator{question: "Accept this hold?", reply: "y\n", hangsUp: true}
			user.onAsked = func() {
				program.holds = heldBy("text_over_500", "text_over_500")
				program.holds[1].Record = "todo_2"
			}
			var standing []hold.Hold
			d := program.newDialog(t, typed, user)
			d.Run = func(ctx context.Context, s *Command) *Outcome {
				preview := program.run(ctx, s)
				standing = preview.holds()
				return preview
			}

			runTyped(t, d)

			require.Len(t, standing, 1, "the holds of the last preview")
			assert.Equal(t, "todo_2", standing[0].Record)
		})
	}
}

func TestNoQuestionGivesUpCommits(t *testing.T) {
	for _, typed := range []string{"rollback", "rollback --all", "restore", "restore --all"} {
		t.Run(typed, func(t *testing.T) {
			program, user := &fakeProgram{holds: heldBy("commits_lost")}, &operator{reply: "y\n"}

			runTyped(t, program.newDialog(t, typed, user))

			assert.False(t, user.wasAsked, "a question was asked")
			assert.Empty(t, program.listChanges())
		})
	}
}
