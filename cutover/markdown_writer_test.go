package cutover_test

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/hold"
)

// writer starts a process that writes, and returns the file of its answers and its end.
func (r *markdownRig) writer(kind string) (answers string, stop func()) {
	r.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "LM_FILES_WRITER="+kind, "LM_FILES_ROOT="+r.flow.Place.Root(), "LM_FILES_STATE="+r.statePath())
	input, err := cmd.StdinPipe()
	if err != nil {
		r.Fatal(err)
	}
	out, err := os.Create(filepath.Join(r.TempDir(), kind))
	if err != nil {
		r.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = out, os.Stderr
	if err := cmd.Start(); err != nil {
		r.Fatal(err)
	}
	return out.Name(), func() {
		if err := errors.Join(io.Closer(input).Close(), cmd.Wait()); err != nil {
			r.Error(err)
		}
	}
}

// Writers of both lock families race the freeze: each change of theirs that was applied
// is in the import, and every other one was refused.
func TestFilesWritersRaceTheFreeze(t *testing.T) {
	r := newMarkdownRig(t)
	r.flow.LockWait = 30 * time.Second
	r.hasConcurrentWriter = true
	todos, stopTodos := r.writer("todos")
	leases, stopLeases := r.writer("leases")
	r.waitForWriterAnswer(todos, "applied")
	r.waitForWriterAnswer(leases, "applied")
	deadline := time.Now().Add(5 * time.Minute)
	for { // while files are being written a look at them can fail, and says so
		_, err := r.tryRun(freezeMarkdown())
		if err == nil {
			break
		}
		if hold.AsRefusal(err).Kind != hold.KindUnreachable || time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
	r.waitForWriterAnswer(todos, "refused")
	r.waitForWriterAnswer(leases, "refused")
	head := r.finishMigration()
	stopTodos()
	stopLeases()
	applied, refused := readWriterAnswers(t, todos)
	renewed, _ := readWriterAnswers(t, leases)
	if len(applied) == 0 || len(refused) == 0 || len(renewed) == 0 {
		t.Fatalf("%d Todos applied, %d refused, %d leases renewed", len(applied), len(refused), len(renewed))
	}
	if got := strings.Count(head, "todo_raced_"); got != len(applied) {
		t.Errorf("the head has %d raced Todos, the writer was told of %d", got, len(applied))
	}
	for _, n := range applied {
		if !strings.Contains(head, `"todo_raced_`+n+`"`) {
			t.Errorf("Todo %s was applied and is not in the head", n)
		}
	}
	var last int
	if _, err := fmt.Sscan(renewed[len(renewed)-1], &last); err != nil || !strings.Contains(head, fmt.Sprintf(`"version":%d,`, last+1)) {
		t.Errorf("the lease in the head is not version %d", last+1)
	}
}
