package rehearsal

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// answerVersion starts a script that is to be recognized as LoopX.
const answerVersion = `[ "$1" = --version ] && { echo loopx 2.1.1; exit 0; }` + "\n"

// fakeLoopX writes a shell script named loopx, in which $here is its folder.
func fakeLoopX(t *testing.T, script string) (path string) {
	t.Helper()
	const header = "#!/bin/sh\nhere=$(dirname \"$0\")\n"
	path = filepath.Join(t.TempDir(), "loopx")
	require.NoError(t, fixture.WriteExecutable(path, []byte(header+script+"\n"), 0o700))
	return path
}

// listTodos asks a program for the Todos of an empty Goal.
func listTodos(t *testing.T, program loopXProgram) error {
	t.Helper()
	place, err := authority.NewPlace(t.TempDir(), "demo")
	require.NoError(t, err)
	session, err := program.installation(t.TempDir()).Isolated(t.Context())
	if err != nil {
		return explainLoopXError(t.Context(), err)
	}
	driver := check.Driver{
		Session: session,
		Goal:    loopx.Goal{Registry: "registry.json", Place: place},
		Dir:     place.Root(),
	}
	_, err = driver.List(t.Context())
	return errors.Join(explainLoopXError(t.Context(), err), session.Close())
}

func requireNotUsable(t *testing.T, err error, cause string) {
	t.Helper()
	require.Error(t, err, "the program was accepted as LoopX")
	refusal := failure.AsRefusal(err)
	assert.Equal(t, "loopx_not_usable", refusal.Reason, "wrong reason code")
	assert.Equal(t, failure.KindRefused, refusal.Kind, "wrong exit status")
	assert.Contains(t, refusal.Sentence, cause, "the message gives the wrong cause")
}

func readText(t *testing.T, elem ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(elem...))
	require.NoError(t, err)
	return string(text)
}

func TestProgramWithoutAValidAnswerIsRefused(t *testing.T) {
	const notLoopX, unreadable = "it is not LoopX", "no answer that can be read"
	for name, test := range map[string]struct{ script, cause string }{
		"another program":       {"echo GNU bash, version 5.2", notLoopX},
		"--version fails":       {"echo loopx 2.1.1; exit 1", notLoopX},
		"output is not JSON":    {answerVersion + "echo Traceback", unreadable},
		"no output":             {answerVersion, unreadable},
		"ok is not a boolean":   {answerVersion + `echo '{"ok":"yes"}'`, unreadable},
		"ok with exit status 1": {answerVersion + `echo '{"ok":true}'; exit 1`, unreadable},
	} {
		t.Run(name, func(t *testing.T) {
			err := listTodos(t, loopXProgram{Path: fakeLoopX(t, test.script), Patience: time.Minute})
			requireNotUsable(t, err, test.cause)
		})
	}
}

func TestProgramWithEndlessOutputTimesOut(t *testing.T) {
	err := listTodos(t, loopXProgram{Path: fakeLoopX(t, "yes loopx"), Patience: 50 * time.Millisecond})
	requireNotUsable(t, err, "did not answer")
}

func TestMissingProgramIsRefused(t *testing.T) {
	err := listTodos(t, loopXProgram{Path: filepath.Join(t.TempDir(), "loopx")})
	requireNotUsable(t, err, "does not exist")
}

func TestProgramThatHangsIsKilledWithItsChildren(t *testing.T) {
	path := fakeLoopX(t, answerVersion+`sleep 1000 & echo $! > "$here/child"; wait`)

	err := listTodos(t, loopXProgram{Path: path, Patience: time.Second})

	requireNotUsable(t, err, "did not answer")
	assert.Contains(t, advice.For(failure.AsRefusal(err)).Remedy(), "--loopx-timeout", "wrong remedy")
	pid := strings.TrimSpace(readText(t, filepath.Dir(path), "child"))
	require.Regexp(t, `^\d+$`, pid, "the script did not record its child")
	clitest.Await(t, "the child process has ended", func() bool {
		stat, err := os.ReadFile("/proc/" + pid + "/stat")
		zombie := bytes.Contains(stat, []byte(") Z "))
		return zombie || errors.Is(err, fs.ErrNotExist)
	})
}

func TestProgramDoesNotInheritTheEnvironment(t *testing.T) {
	t.Setenv("LOOPX_REGISTRY", "/srv/registry.json")
	path := fakeLoopX(t, answerVersion+`env > "$here/env"`)

	err := listTodos(t, loopXProgram{Path: path})

	requireNotUsable(t, err, "no answer that can be read")
	env := readText(t, filepath.Dir(path), "env")
	assert.NotContains(t, env, "/srv", "LoopX was given the production registry")
	assert.Contains(t, env, "HOME="+filepath.Join(os.TempDir(), "loopx-migrate-loopx-"),
		"LoopX has no private home")
}

// newLoopXCopy describes a copy, in dir, of the Goal in the fixture legacy/small.
func newLoopXCopy(t *testing.T, dir string) loopx.Copy {
	t.Helper()
	place, err := authority.NewPlace("/copy/runtime", "demo-small")
	require.NoError(t, err)
	return loopx.Copy{
		Project:   filepath.Join(dir, "project"),
		Place:     place,
		EventLogs: map[string]string{"event_log": "/copy/project/event-logs/event_log"},
		Agents:    []string{"agent-south", "alice"},
	}
}

func TestRegistryOfACopyDoesNotPointToTheSource(t *testing.T) {
	sourceDir, copyDir := fixture.Copy(t, "legacy/small"), t.TempDir()
	source := readText(t, sourceDir, "project", ".loopx", "registry.json")
	copied := newLoopXCopy(t, copyDir)

	registered, err := copied.Register([]byte(source))

	require.NoError(t, err)
	text := readText(t, registered.Registry)
	assert.NotContains(t, text, sourceDir, "the registry has a path of the source")

	entry, ok := markdown.RegistryEntry([]byte(text), "demo-small", "/copy/project")
	require.True(t, ok, "the Goal is not registered")
	assert.Equal(t, []string{"alice", "bob", "agent-south"}, entry.Agents, "wrong agents")
	assert.Equal(t, copied.EventLogs["event_log"], entry.EventLogs["event_log"], "wrong event log")

	var registry struct {
		Root  string `json:"common_runtime_root"`
		Goals []struct {
			Repo      string `json:"repo"`
			StateFile string `json:"state_file"`
		} `json:"goals"`
	}
	require.NoError(t, json.Unmarshal([]byte(text), &registry))
	assert.Equal(t, "/copy/runtime", registry.Root, "wrong runtime root")
	require.Len(t, registry.Goals, 1, "wrong number of Goals")
	stateFile := filepath.Join(registry.Goals[0].Repo, registry.Goals[0].StateFile)
	assert.Equal(t, filepath.Join(copyDir, stateRel), stateFile, "wrong state file")
}

func TestCopyIsNotRegisteredFromAnUnusableRegistry(t *testing.T) {
	source := readText(t, fixture.Copy(t, "legacy/small"), "project", ".loopx", "registry.json")
	for name, registry := range map[string]string{
		"invalid JSON": "{",
		"another Goal": strings.ReplaceAll(source, "demo-small", "demo-other"),
	} {
		t.Run(name, func(t *testing.T) {
			_, err := newLoopXCopy(t, t.TempDir()).Register([]byte(registry))
			assert.Error(t, err, "the copy was registered")
		})
	}
}

func TestOnlyLongJournalsGetSessionsOfTheirOwn(t *testing.T) {
	for name, test := range map[string]struct {
		kind     authority.Kind
		commits  uint64
		isShared bool
	}{
		"long journal":  {authority.KindFile, 379, false},
		"short journal": {authority.KindFile, 25, true},
		"long database": {authority.KindSQLite, 379, true},
	} {
		r := &run{sessions: &sessions{}, historySize: loopx.SizeOfHistory(test.commits, 2_700_000)}
		r.installed = loopXProgram{Path: fakeLoopX(t, answerVersion)}.installation(t.TempDir())

		session, err := r.sessionFor(t.Context(), goalCopy{dir: t.TempDir()}, test.kind)

		require.NoError(t, err, name)
		assert.Equal(t, test.isShared, session == r.sessions.local, name)
		(&trial{Driver: check.Driver{Session: session, Dir: t.TempDir()}, run: r, kind: test.kind}).remove()
		assert.DirExists(t, r.sessions.local.Dir, "%s: a trial has closed the shared session", name)
		assert.NoError(t, r.sessions.close(), name)
	}
}

func TestAnEndedTrialIsRemovedUnlessCopiesAreKept(t *testing.T) {
	removed, kept := trial{run: &run{}}, trial{run: &run{settings: settings{Keep: true}}}
	removed.Dir, kept.Dir = t.TempDir(), t.TempDir()

	removed.remove()
	kept.remove()

	assert.NoDirExists(t, removed.Dir)
	assert.DirExists(t, kept.Dir)
}
