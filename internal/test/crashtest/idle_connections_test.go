//go:build faultinject

package crashtest

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// poolScript imitates LoopX from 2.4.2. It keeps a reading and a writing connection, and reuses the first for as long
// as the path leads to the same inode. Unlike LoopX, it tries a write without that check.
const poolScript = `
import os, sqlite3, sys
path = sys.argv[1]
def connect(mode):
    database = sqlite3.connect(f"file:{path}?mode={mode}", uri=True, isolation_level=None)
    database.execute("SELECT * FROM head").fetchall()
    return database, os.stat(path).st_ino
(reader, inode), (writer, _) = connect("ro"), connect("rw")
for request in sys.stdin:
    try:
        if request == "write\n":
            writer.execute("UPDATE head SET cursor = cursor")
            print("written", flush=True)
            continue
        if os.stat(path).st_ino != inode:
            reader.close()
            reader, inode = connect("ro")
        print(reader.execute("SELECT count(*) FROM commits").fetchall()[0][0], flush=True)
    except sqlite3.Error as error:
        print(error, flush=True)
reader.close()
writer.close()
`

// idlePool is a process that runs poolScript. The program does not know it as one of LoopX's, which is how it sees
// every process on macOS.
type idlePool struct {
	t        *testing.T
	process  *exec.Cmd
	requests io.WriteCloser
	answers  *bufio.Reader
}

func startIdlePool(t *testing.T, database string) *idlePool {
	p := &idlePool{t: t, process: exec.CommandContext(t.Context(), "python3", "-c", poolScript, database)}
	p.process.Stderr = os.Stderr
	answers, err := p.process.StdoutPipe()
	require.NoError(t, err)
	p.answers = bufio.NewReader(answers)
	p.requests, err = p.process.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, p.process.Start())
	p.ask("count")
	return p
}

func (p *idlePool) ask(request string) string {
	p.t.Helper()
	_, err := fmt.Fprintln(p.requests, request)
	require.NoError(p.t, err)
	answer, err := p.answers.ReadString('\n')
	require.NoError(p.t, err)
	return strings.TrimSpace(answer)
}

func (p *idlePool) requireCommits(want []string) {
	p.t.Helper()
	require.Equal(p.t, strconv.Itoa(len(want)), p.ask("count"), "the commits that the pool reads")
}

func (p *idlePool) close() {
	p.t.Helper()
	require.NoError(p.t, p.requests.Close())
	require.NoError(p.t, p.process.Wait())
}

// copyWithIdlePool is copy with a pool on the database. A live one then takes commits, which stay in its log.
func (s *crashGoal) copyWithIdlePool() (_ *crashGoal, _ *idlePool, drop func()) {
	to, drop := s.copy()
	to.acknowledged = slices.Clone(s.acknowledged)
	pool := startIdlePool(s.t, to.world.sqlite())
	if to.world.acceptingStore() == "sqlite" && !to.world.files {
		to.growBy("sqlite", 2)
		pool.requireCommits(to.acknowledged)
	}
	return to, pool, drop
}

// requirePoolHarmless checks that the retired database refuses the pool and is complete without a log. It then brings
// the Goal back to SQLite, where the pool must see the next commit, and must not lose it by closing.
func (s *crashGoal) requirePoolHarmless(pool *idlePool) {
	s.t.Helper()
	if s.world.acceptingStore() != "sqlite" {
		require.Contains(s.t, pool.ask("write"), "fence", "the retired database did not refuse a write")
		s.requireRetiredDatabaseComplete()
		if s.world.files {
			s.do(filesCutover...)
		} else {
			s.do(toSQLite...)
		}
	}
	s.commitToDatabase("after-the-move")
	committed := operations(s.t, s.world.sqlite())
	require.Contains(s.t, committed, "after-the-move")
	pool.requireCommits(committed)
	pool.close()
	require.Equal(s.t, committed, operations(s.t, s.world.sqlite()), "closing the pool lost commits")
	if !s.world.files {
		require.Equal(s.t, append(s.acknowledged, "after-the-move"), committed)
	}
}

func (s *crashGoal) commitToDatabase(operation string) {
	store := s.world.openStore("sqlite")
	defer store.Close()
	head, err := store.Load(s.t.Context())
	require.NoError(s.t, err)
	_, err = store.Commit(s.t.Context(), rig.PlainCommitRequest(head, operation))
	require.NoError(s.t, err)
}

func (s *crashGoal) requireRetiredDatabaseComplete() {
	s.t.Helper()
	left, err := filepath.Glob(s.world.sqlite() + "*")
	require.NoError(s.t, err)
	require.Empty(s.t, left, "files stayed at the default location")
	kept, err := filepath.Glob(s.world.root + "/authority-transition/loopx-migrate/*/*/*/authority-*.sqlite*")
	require.NoError(s.t, err)
	require.Len(s.t, kept, 1, "the retired database is not one file")
	if !s.world.files {
		require.Equal(s.t, s.acknowledged, operations(s.t, kept[0]), "the retired database lacks commits")
	}
}

// traceEffects runs a command undisturbed, and returns the numbers of the effects that match a pattern.
func (s *crashGoal) traceEffects(line []string, pattern string) (numbers []int) {
	s.t.Helper()
	trace := filepath.Join(s.t.TempDir(), "trace")
	r := s.exec([]string{"LM_FAULT_TRACE=" + trace, "LM_FAULT_ROOT=" + s.world.root}, line)
	require.Zero(s.t, r.Exit, r.Sentence)
	text, err := os.ReadFile(trace)
	require.NoError(s.t, err)
	matches := regexp.MustCompile(pattern).MatchString
	for i, effect := range strings.Split(string(text), "\n") {
		if matches(effect) {
			numbers = append(numbers, i+1)
		}
	}
	require.NotEmpty(s.t, numbers, "no effect matches %s", pattern)
	return numbers
}

// databaseLeaves matches the effects that take the database and its log away, and that publish a selector.
const databaseLeaves = ` (rename|remove) authority/sqlite-v0/| (rename|remove) authority/provider-`

var (
	comparedWithJournal = [][]string{toSQLite, {"freeze", "--to", "file:"}, {"import"}, {"compare"}}
	idleScenarios       = []crashScenario{
		{name: "cutover", setup: [][]string{toSQLite}, run: []string{"cutover", "--to", "file:", "--max-stall", "1m"},
			ends: "file", undo: "sqlite"},
		{name: "rollback", sampled: true, setup: [][]string{toSQLite}, run: []string{"rollback"}, ends: "file",
			undo: "sqlite"},
		{name: "promote", sampled: true, setup: comparedWithJournal, run: []string{"promote"}, ends: "file",
			undo: "sqlite"},
		{name: "server", sampled: true, server: true, setup: [][]string{toSQLite},
			run: toServer("cutover", "--max-stall", "1m"), ends: "postgresql", undo: "sqlite"},
		{name: "Markdown", sampled: true, files: true, setup: [][]string{filesCutover}, run: filesRollback,
			ends: "legacy", undo: "sqlite"},
	}
)

func TestGoalLeavesSQLiteBesideIdleConnections(t *testing.T) {
	const resume, abort = 1, 2 // the ways of breakAndRecover
	for _, c := range idleScenarios {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			from := prepareScenario(t, c)
			s, pool, drop := from.copyWithIdlePool()
			effects := s.traceEffects(s.previewCommand(s.targeted(c.run)...), databaseLeaves)
			require.Equal(t, c.ends, s.world.check(s.acknowledged))
			s.requirePoolHarmless(pool)
			drop()
			if testing.Short() && c.sampled { // between the database and its log
				effects = effects[len(effects)-2:][:1]
			}
			for _, n := range effects {
				for _, attempt := range []struct {
					fault string
					way   int
				}{{"kill:%d", resume}, {"kill:%d", abort}, {"error:%d:EIO", abort}} {
					fault := fmt.Sprintf(attempt.fault, n)
					t.Log(fault, attempt.way)
					s, pool, drop := from.copyWithIdlePool()
					s.breakAndRecover(c, fault, attempt.way)
					s.requirePoolHarmless(pool)
					drop()
				}
			}
		})
	}
}

func TestUndoIsKilledWhileItBringsAnOpenDatabaseBack(t *testing.T) {
	t.Parallel()
	from := prepareScenario(t, crashScenario{setup: comparedWithJournal, run: []string{"promote"}})
	killAfterRetiring := func() (*crashGoal, *idlePool) {
		s, pool, _ := from.copyWithIdlePool()
		fault := []string{"LM_FAULT=kill-after:1", "LM_FAULT_OP=rename", "LM_FAULT_MATCH=sqlite-v0/"}
		require.True(t, s.exec(fault, s.previewCommand("promote")).killed)
		require.NoFileExists(t, s.world.sqlite())
		return s, pool
	}
	s, pool := killAfterRetiring()
	effects := s.traceEffects(s.previewCommand("abort"), ` (rename|remove|write) .*\.sqlite| commit `)
	s.requirePoolHarmless(pool)

	for _, n := range effects {
		s, pool := killAfterRetiring()
		require.True(t, s.exec([]string{fmt.Sprint("LM_FAULT=kill:", n)}, s.previewCommand("abort")).killed)
		require.Equal(t, "unfinished", s.truth().Facts.State)
		s.do("resume")
		require.Equal(t, "sqlite", s.world.check(s.acknowledged), "after a kill at effect %d", n)
		s.requirePoolHarmless(pool)
	}
}

func TestRestoreIsUndoneBesideIdleConnections(t *testing.T) {
	t.Parallel()
	prepare := func() (*backupGoal, *idlePool, []string) {
		w := newBackupGoal(t)
		w.perform("restore", w.path("loopx.tar.gz"))
		pool := startIdlePool(t, w.place.Database())
		require.True(t, w.writes("only-in-the-log"))
		return w, pool, w.planned("restore", w.path("loopx.tar.gz"), "--take", "backup:history",
			"--accept", "commits_missing:4", "--reason", "it is a test")
	}
	requirePoolHarmless := func(w *backupGoal, pool *idlePool) {
		require.True(t, w.writes("afterwards"))
		committed := e2e.DatabaseOperations(t, w.place.Database())
		pool.requireCommits(committed)
		pool.close()
		assert.Equal(t, committed, e2e.DatabaseOperations(t, w.place.Database()), "closing the pool lost commits")
	}
	w, pool, line := prepare()
	effects := w.traceEffects(line, ` rename .*runtime/authority/sqlite-v0/`)
	requirePoolHarmless(w, pool)

	for _, n := range effects {
		w, pool, line := prepare()
		require.True(t, w.exec([]string{fmt.Sprint("LM_FAULT=kill-after:", n)}, line).killed)
		w.perform("abort")
		requirePoolHarmless(w, pool)
		w.requireGoalIntact()
	}
}
