package loopx

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// scriptLosingResponse fails as LoopX 1.2.0 to 2.1.1 do after a request with that budget got no answer.
func scriptLosingResponse(budget string) string {
	return `sleep 0.01; echo '{"ok":false,"error":"TypeScript Effect runtime returned no verifiable response for ` +
		`coordination.local_authority.todo_snapshot (request budget ` + budget + `); the operation may have committed"}'; exit 1`
}

// scriptInTurns runs one script for each call, and succeeds after the last.
func scriptInTurns(scripts ...string) (all string) {
	for i, script := range scripts {
		all += fmt.Sprintf("if mkdir \"$0.%d\" 2>/dev/null; then %s; fi\n", i, script)
	}
	return all + `echo '{"ok":true}'`
}

// startFakeRuntime starts a stand-in for the agents' background process, with a locator of the given age.
func startFakeRuntime(t *testing.T, age time.Duration) *os.Process {
	t.Helper()
	t.Setenv("TMPDIR", t.TempDir())
	sleep := exec.Command("sleep", "600")
	require.NoError(t, sleep.Start())
	t.Cleanup(func() { _, _ = sleep.Process.Kill(), sleep.Wait() })

	path := filepath.Join(RuntimeOf(nil).dir, "runtime-0.json")
	require.NoError(t, os.Mkdir(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, fmt.Appendf(nil, `{"pid":%d}`, sleep.Process.Pid), 0o600))
	require.NoError(t, os.Chtimes(path, time.Time{}, time.Now().Add(-age)))
	return sleep.Process
}

func TestOnlyASlowRuntimeIsAskedAgain(t *testing.T) {
	const locked = `echo '{"ok":false,"error":"Effect runtime mutation lock timed out"}'; exit 1`
	const refused = `echo '{"ok":false,"error_code":"provider_protocol_violation"}'; exit 1`
	slow := scriptLosingResponse("0.01s")
	for name, test := range map[string]struct {
		answers []string
		signal  syscall.Signal
		isNew   bool
		refusal string
	}{
		"slow":                   {answers: []string{slow, slow}},
		"behind its own lock":    {answers: []string{slow, locked}},
		"behind another's lock":  {answers: []string{locked}, refusal: "lock timed out"},
		"slow, and then refuses": {answers: []string{slow, refused}, refusal: "provider_protocol_violation"},
		"fails within budget":    {answers: []string{scriptLosingResponse("900s")}, refusal: "no verifiable"},
		"crashed":                {answers: []string{slow}, signal: syscall.SIGKILL, refusal: "no verifiable"},
		"stopped":                {answers: []string{slow}, signal: syscall.SIGSTOP, refusal: "no verifiable"},
		"crashed and replaced":   {answers: []string{slow}, isNew: true, refusal: "no verifiable"},
	} {
		t.Run(name, func(t *testing.T) {
			age := time.Hour
			if test.isNew {
				age = -time.Hour
			}
			process := startFakeRuntime(t, age)
			if test.signal != 0 {
				require.NoError(t, process.Signal(test.signal))
				const withoutReaping = unix.WEXITED | unix.WSTOPPED | unix.WNOWAIT
				require.NoError(t, unix.Waitid(unix.P_PID, process.Pid, &unix.Siginfo{}, withoutReaping, nil))
			}
			installed := fakeLoopX(t, scriptInTurns(test.answers...))

			reply, err := installed.Run(t.Context(), Command{Args: []string{"todo", "add", "--dry-run"}})

			require.NoError(t, err)
			assert.Equal(t, test.refusal == "", *reply.OK, "wrong answer: %s", reply.Text)
			assert.Contains(t, reply.Refusal(), test.refusal, "wrong cause")
		})
	}
}

func TestWriteIsNeverRepeated(t *testing.T) {
	startFakeRuntime(t, time.Hour)
	installed := fakeLoopX(t, scriptInTurns(scriptLosingResponse("0.01s")))

	_, err := installed.Run(t.Context(), Command{Args: []string{"todo", "add"}})

	assert.ErrorContains(t, err, "too slow for todo add")
}

func TestOnlyAReadIsRepeatedAfterACommitBetweenItsPages(t *testing.T) {
	const overtaken = `echo '{"ok":false,"error_code":"canonical_snapshot_changed",` +
		`"error":"canonical snapshot changed; restart the complete read, never append a newer page"}'; exit 1`
	for verb, code := range map[string]string{"list": "", "add": "canonical_snapshot_changed"} {
		reply, err := fakeLoopX(t, scriptInTurns(overtaken)).Run(t.Context(), Command{Args: []string{"todo", verb}})

		require.NoError(t, err, verb)
		assert.Equal(t, code, reply.Code(), verb)
	}
}

func TestListingThatQuotesTheMessageIsAnAnswer(t *testing.T) {
	startFakeRuntime(t, time.Hour)
	succeed := strings.NewReplacer(`false,"error"`, `true,"note"`, "exit 1", "exit 0")
	installed := fakeLoopX(t, scriptInTurns(succeed.Replace(scriptLosingResponse("0.01s"))))

	reply, err := installed.Run(t.Context(), Command{Args: []string{"todo", "list"}})

	require.NoError(t, err)
	assert.Contains(t, string(reply.Text), "note", "the listing was repeated")
}

func TestTimeoutLimitsAllAttemptsTogether(t *testing.T) {
	startFakeRuntime(t, time.Hour)
	installed := fakeLoopX(t, scriptLosingResponse("0.01s"))
	installed.Timeout = 200 * time.Millisecond

	_, err := installed.Run(t.Context(), Command{Args: []string{"todo", "list"}})

	assert.Equal(t, &RunError{Why: "it did not answer within 200ms", TimedOut: true}, err)
}

func TestDryRunWithoutAResponseHadTheBudgetOfAWrite(t *testing.T) {
	var out output
	out.stdout.Text.WriteString(`{"ok": false, "error_code": "todo_create_response_ambiguous"}`)

	assert.Equal(t, 45*time.Second, findMissedBudget(&out))
}
