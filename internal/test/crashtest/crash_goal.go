//go:build faultinject && unix

package crashtest

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

var toSQLite = []string{"cutover", "--to", "sqlite:", "--max-stall", "1m"}

// between are scenarios between the stores that the journal is not the source of. The Goal
// gets there by a cutover, and commits of its own before each way back.
var between = []crashScenario{
	{name: "promote-sqlite-server", server: true, sampled: true, setup: [][]string{toSQLite, toServer("freeze"), {"import"}, {"compare"}},
		run: unrehearsedPromote, ends: "postgresql", undo: "sqlite"},
	{name: "rollback-sqlite-server", server: true, sampled: true, setup: [][]string{toSQLite, toServer("cutover", "--max-stall", "1m")}, grow: "postgresql",
		run: []string{"rollback"}, ends: "sqlite", undo: "postgresql"},
	{name: "promote-server-sqlite", server: true, sampled: true, setup: [][]string{toServer("cutover", "--max-stall", "1m"), {"freeze", "--to", "sqlite:"}, {"import"}, {"compare"}},
		run: []string{"promote"}, ends: "sqlite", undo: "postgresql"},
	{name: "rollback-server-sqlite", server: true, sampled: true, setup: [][]string{toServer("cutover", "--max-stall", "1m"), toSQLite}, grow: "sqlite",
		run: []string{"rollback"}, ends: "postgresql", undo: "sqlite"},
	{name: "import-sqlite-file", sampled: true, setup: [][]string{toSQLite, {"freeze", "--to", "file:"}}, run: []string{"import"}, undo: "sqlite"},
	{name: "promote-sqlite-file", sampled: true, setup: [][]string{toSQLite, {"freeze", "--to", "file:"}, {"import"}, {"compare"}},
		run: []string{"promote"}, ends: "file", undo: "sqlite"},
	{name: "abort-sqlite-file", sampled: true, setup: [][]string{toSQLite, {"freeze", "--to", "file:"}, {"import"}, {"compare"}}, run: []string{"abort"}, ends: "sqlite"},
	{name: "rollback-sqlite-file", sampled: true, setup: [][]string{toSQLite, {"cutover", "--to", "file:", "--max-stall", "1m"}}, grow: "file",
		run: []string{"rollback"}, ends: "sqlite", undo: "file"},
	{name: "rollback-server-file", server: true, sampled: true, setup: [][]string{toServer("cutover", "--max-stall", "1m"), {"cutover", "--to", "file:", "--max-stall", "1m"}}, grow: "file",
		run: []string{"rollback"}, ends: "postgresql", undo: "file"},
}

// changesStoredState reports whether an effect changes what a store, the selector or the record says:
// a COMMIT, or a file that gets its name or loses it. Locks, trials, outcomes and what was seen are not among them.
func changesStoredState(effect string) bool {
	if strings.Contains(effect, ".tmp-tried") {
		return false
	}
	if strings.Contains(effect, ".lock") || strings.Contains(effect, "/outcomes/") || strings.Contains(effect, "/seen.json") || strings.Contains(effect, " commit keep outcomes") {
		return false
	}
	return slices.ContainsFunc([]string{" commit ", " rename ", " link ", " remove "}, func(kind string) bool { return strings.Contains(effect, kind) })
}

// growBy commits onto the store that accepts writes.
func (s *crashGoal) growBy(kind string, n int) {
	s.t.Helper()
	store := s.world.openStore(kind)
	defer store.Close()
	for i := range n {
		now, err := store.Load(s.t.Context())
		if err != nil {
			s.t.Fatal(err)
		}
		id := fmt.Sprintf("grown-%d", i)
		if _, err := store.Commit(s.t.Context(), authority.CommitRequest{Expected: now.Revision, OperationID: id, Events: []byte("[]"),
			Projection: now.Projection, Receipts: []byte(`[{"n":` + fmt.Sprint(i) + `}]`)}); err != nil {
			s.t.Fatal(err)
		}
		s.acknowledged = append(s.acknowledged, id)
	}
}

// crashGoal is one Goal in a folder, and the commands that are run on it.
type crashGoal struct {
	t            *testing.T
	world        observer
	acknowledged []string
	program      string
}

// checkedProgram returns the path of the program under test. Like this file, it is built with fault injection.
func checkedProgram(t *testing.T) string {
	path, err := exec.LookPath("loopx-migrate")
	clitest.Must(t, err)
	return path
}

func newCrashGoal(t *testing.T, root string, acknowledged []string) *crashGoal {
	return &crashGoal{t: t, world: observer{t: t, root: root}, acknowledged: acknowledged, program: checkedProgram(t)}
}

// reply is what a command printed and how it ended.
type reply struct {
	Exit       int    `json:"exit"`
	ReasonCode string `json:"reason_code"`
	Sentence   string `json:"sentence"`
	Warnings   []any  `json:"warnings"`
	Facts      struct {
		State     string `json:"state"`
		Authority struct {
			Kind    string `json:"kind"`
			Blocked bool   `json:"blocked"`
		} `json:"authority"`
		Migration struct {
			Phase string `json:"phase"`
		} `json:"migration"`
	} `json:"facts"`
	Next *struct {
		Argv []string `json:"argv"`
	} `json:"next"`
	killed bool
}

func (s *crashGoal) run(env []string, args ...string) reply {
	s.t.Helper()
	global := []string{"--runtime-root", s.world.root, "--goal-id", fixture.HistoryGoal, "--output", "json", "--lock-timeout", "1s"}
	if d := s.world.database; d != nil {
		global = append(global, "--tenant", "harbour", "--postgres", e2e.ServerURL(d))
	}
	if s.world.files {
		global = append(global, "--state-file", s.world.state())
	}
	return s.exec(env, append(append([]string{s.program}, global...), args...))
}

// exec runs a command. A process that was killed in the middle of writing a marker
// lock leaves one that names no owner; LoopX's rule is that it is stale after ten
// seconds, so the lock is made as old and the command is run again.
func (s *crashGoal) exec(env, argv []string) reply {
	s.t.Helper()
	r := s.execOnce(env, argv)
	if r.ReasonCode == "lock_timeout" && s.ageTornLocks() {
		r = s.execOnce(env, argv)
	}
	return r
}

// ageTornLocks makes every marker lock without an owner eleven seconds old.
func (s *crashGoal) ageTornLocks() (any bool) {
	s.t.Helper()
	old := time.Now().Add(-11 * time.Second)
	err := filepath.WalkDir(s.world.root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !strings.Contains(entry.Name(), ".ts-effect.lock") {
			return err
		}
		if text, err := os.ReadFile(path); err != nil || json.Valid(text) {
			return err
		}
		any = true
		return os.Chtimes(path, old, old)
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return any
}

func (s *crashGoal) execOnce(env, argv []string) reply {
	s.t.Helper()
	return s.readReply(clitest.Local(s.t).With(env...).Run(e2e.AllFilledIn(argv)...))
}

func (s *crashGoal) readReply(ended clitest.Result) reply {
	s.t.Helper()
	r := reply{killed: ended.Killed()}
	if !r.killed {
		ended.Decode(s.t, &r)
		ended.Want(s.t, r.Exit)
	}
	return r
}

// previewCommand previews a command and returns the line that executes it.
func (s *crashGoal) previewCommand(args ...string) []string {
	s.t.Helper()
	r := s.run(nil, args...)
	if r.Exit != 0 || r.Next == nil {
		s.t.Fatalf("preview of %v: exit %d %s: %s", args, r.Exit, r.ReasonCode, r.Sentence)
	}
	return r.Next.Argv
}

func (s *crashGoal) do(args ...string) {
	s.t.Helper()
	if r := s.exec(nil, s.previewCommand(args...)); r.Exit != 0 {
		s.t.Fatalf("%v: exit %d %s: %s", args, r.Exit, r.ReasonCode, r.Sentence)
	}
}

// crashScenario is a command to interrupt, the state in which it starts, and the store in which the Goal must
// end.
type crashScenario struct {
	name   string
	server bool       // a database server is one side
	files  bool       // the legacy files are the source
	setup  [][]string // commands that lead there
	run    []string
	ends   string // who accepts writes after it, and after every recovery of it
	undo   string // who accepts writes after abort, where abort can be asked for
	// sampled scenarios are broken where the state of a store, a selector or the record
	// changes; between these effects nothing differs that other pages do not show.
	sampled bool
	grow    string // the store that takes commits before the command
	// isPreselected says that an empty database and its selector lie beside the Markdown files.
	isPreselected bool
	// isLate says that the old store takes a commit between the copy and the freeze.
	isLate    bool
	firstLock int // the effect before which that commit arrives; zero until it is known
}

var crossings = []crashScenario{
	{name: "import-live", run: []string{"import", "--to", "sqlite:"}, ends: "file", undo: "file"},
	{name: "freeze", run: []string{"freeze", "--to", "sqlite:"}, undo: "file"},
	{name: "import", setup: [][]string{{"freeze", "--to", "sqlite:"}}, run: []string{"import"}, undo: "file"},
	{name: "compare", setup: [][]string{{"freeze", "--to", "sqlite:"}, {"import"}}, run: []string{"compare"}, undo: "file"},
	{name: "promote", setup: [][]string{{"freeze", "--to", "sqlite:"}, {"import"}, {"compare"}}, run: []string{"promote"}, ends: "sqlite", undo: "file"},
	{name: "abort", setup: [][]string{{"freeze", "--to", "sqlite:"}, {"import"}, {"compare"}}, run: []string{"abort"}, ends: "file"},
	{name: "cutover", run: []string{"cutover", "--to", "sqlite:", "--max-stall", "1m"}, ends: "sqlite", undo: "file"},
	{name: "rollback", setup: [][]string{{"cutover", "--to", "sqlite:", "--max-stall", "1m"}}, run: []string{"rollback"}, ends: "file", undo: "sqlite", grow: "sqlite"},
	{name: "grant", run: []string{"grant", "os:#54322"}, ends: "file"},
	{name: "revoke", setup: [][]string{{"grant", "os:#54322"}}, run: []string{"revoke", "os:#54322"}, ends: "file"},
	{name: "files-freeze", files: true, run: filesFreeze, undo: "legacy"},
	{name: "files-import", files: true, setup: [][]string{filesFreeze}, run: []string{"import"}, undo: "legacy"},
	{name: "files-promote", files: true, setup: [][]string{filesFreeze, {"import"}, {"compare"}}, run: []string{"promote"}, ends: "sqlite", undo: "legacy"},
	{name: "files-abort", files: true, setup: [][]string{filesFreeze, {"import"}, {"compare"}}, run: []string{"abort"}, ends: "legacy"},
	{name: "files-cutover", files: true, run: filesCutover, ends: "sqlite", undo: "legacy"},
	{name: "files-rollback", files: true, setup: [][]string{filesCutover}, run: filesRollback, ends: "legacy", undo: "sqlite"},
	{name: "files-cutover-journal", files: true, sampled: true, run: filesToJournal, ends: "file", undo: "legacy"},
	{name: "files-rollback-journal", files: true, sampled: true, setup: [][]string{filesToJournal}, run: filesRollback, ends: "legacy", undo: "file"},
	{name: "files-cutover-server", files: true, server: true, sampled: true, run: filesToServer, ends: "postgresql", undo: "legacy"},
	{name: "files-rollback-server", files: true, server: true, sampled: true, setup: [][]string{filesToServer}, run: filesRollback, ends: "legacy", undo: "postgresql"},
	{name: "import-server", server: true, setup: [][]string{toServer("freeze")}, run: []string{"import"}, undo: "file"},
	{name: "promote-server", server: true, setup: [][]string{toServer("freeze"), {"import"}, {"compare"}}, run: unrehearsedPromote, ends: "postgresql", undo: "file"},
	{name: "abort-server", server: true, setup: [][]string{toServer("freeze"), {"import"}, {"compare"}}, run: []string{"abort"}, ends: "file"},
	{name: "rollback-server", server: true, setup: [][]string{toServer("cutover", "--max-stall", "1m")}, run: []string{"rollback"}, ends: "file", undo: "postgresql", grow: "postgresql"},
}

// filesCommands lead a Goal from the legacy files into the database and back.
var (
	filesFreeze    = []string{"freeze", "--to", "sqlite:", "--writers-stopped"}
	filesCutover   = []string{"cutover", "--to", "sqlite:", "--writers-stopped", "--max-stall", "1m"}
	filesToJournal = []string{"cutover", "--to", "file:", "--writers-stopped", "--max-stall", "1m"}
	filesToServer  = toServer("cutover", "--writers-stopped", "--max-stall", "1m")
	filesRollback  = []string{"rollback", "--accept", "receipts_not_replayable:" + fixture.HistoryGoal,
		"--accept", "legacy_read_only_in_loopx_2_1:" + fixture.HistoryGoal, "--owner", "ops", "--reason", "known"}
)

// unrehearsedPromote promotes into a server what nobody rehearsed.
var unrehearsedPromote = []string{"promote", "--accept", "rehearsal_missing:postgresql", "--owner", "ops", "--reason", "it is a test"}

// toServer moves to the server, whatever LoopX's plain command line can open and although
// nobody rehearsed it.
func toServer(command string, more ...string) []string {
	if command == "cutover" {
		more = append([]string{"--accept", "rehearsal_missing:postgresql"}, more...)
	}
	return append([]string{command, "--to", "postgres", "--accept", "needs_service_runtime:harbour", "--owner", "ops", "--reason", "it is there"}, more...)
}

// prepareScenario makes the folder a scenario starts from, once; runs work on copies.
func prepareScenario(t *testing.T, c crashScenario) *crashGoal {
	home := filepath.Join(t.TempDir(), "runtime")
	if c.files {
		return c.prepare(prepareMarkdownScenario(t, home))
	}
	createJournalGoal(t, home, fixture.History(7, 70, 3, 40))
	s := newCrashGoal(t, home, nil)
	s.acknowledged = operations(t, s.world.journal())
	return c.prepare(s)
}

// createJournalGoal lays out a Goal whose authority is a journal with that history.
func createJournalGoal(t *testing.T, home string, history iter.Seq[fixture.Step]) {
	t.Helper()
	fixture.FileV0(t, filepath.Join(home, "authority", "file-v0"), fixture.HistoryGoal, history)
	fence := strings.ReplaceAll(string(fixture.Read(t, "goal-file-v0", "runtime", "authority-transition", "file-v0",
		"legacy-writer-fence-090edaf83a75669a.json")), "harbour-crane", fixture.HistoryGoal)
	path := filepath.Join(home, "authority-transition", "file-v0", "legacy-writer-fence-"+goalHash16+".json")
	e2e.WriteFile(t, path, []byte(fence))
}

// prepare leads a Goal to where the scenario starts from.
func (c crashScenario) prepare(s *crashGoal) *crashGoal {
	s.t.Helper()
	if c.server {
		s.world.database = pgtest.New(s.t)
		options := pgstore.InstallOptions{Identity: pgstore.NewIdentity()}
		if c.sampled != fixture.Long() { // each format gets a part of the scenarios, and the long form swaps them
			options.Format = pgstore.FormatV1
		}
		_, err := pgstore.Install(s.t.Context(), pgstore.Server{DSN: s.world.database.DSN(pgtest.Admin)}, options)
		if err != nil {
			s.t.Fatal(err)
		}
	}
	if c.isPreselected {
		s.world.isPreselected = true
		s.world.connect()
	}
	for _, command := range c.setup {
		s.do(s.targeted(command)...)
	}
	if c.files && c.run[0] == "rollback" {
		s.growOnStore(c.undo)
	}
	if c.grow != "" {
		s.growBy(c.grow, 3)
	}
	return s
}

// targeted puts the server's URL where a command says postgres.
func (s *crashGoal) targeted(command []string) []string {
	filled := slices.Clone(command)
	for i, word := range filled {
		if word == "postgres" {
			filled[i] = e2e.ServerURL(s.world.database)
		}
	}
	return filled
}

// copy is the site as it stands, in a folder and a database of its own, and what
// drops that database.
func (s *crashGoal) copy() (*crashGoal, func()) {
	to := newCrashGoal(s.t, filepath.Join(s.t.TempDir(), "runtime"), s.acknowledged)
	to.world.files, to.world.prose = s.world.files, s.world.prose
	to.world.isPreselected = s.world.isPreselected
	if err := os.CopyFS(to.world.root, os.DirFS(s.world.root)); err != nil {
		s.t.Fatal(err)
	}
	fixture.SamePlace(s.t, to.world.root)
	if s.world.database == nil {
		return to, func() {}
	}
	var drop func()
	to.world.database, drop = s.world.database.Copy(s.t)
	to.world.database.Exec(s.t, e2e.AtHome)
	to.recordOwnDatabase()
	return to, drop
}

// recordOwnDatabase replaces the original's address, beside which the preflight would refuse a copy.
func (s *crashGoal) recordOwnDatabase() {
	place, err := authority.NewPlace(s.world.root, fixture.HistoryGoal)
	require.NoError(s.t, err)
	host, err := manifest.Open(place).LoadHost()
	require.NoError(s.t, err)
	if host.Postgres != "" {
		host.Postgres = e2e.ServerURL(s.world.database)
		require.NoError(s.t, manifest.Open(place).SaveHost(host))
	}
}
