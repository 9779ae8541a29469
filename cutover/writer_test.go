package cutover_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
)

// A process that commits through LoopX's protocol in every phase of both directions:
// each of its commits is in the surviving store, or was refused to it.
func TestAWriterInEveryPhase_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	r := newRig(t, "goal-file-v1")
	r.flow.LockWait = 30 * time.Second
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "LM_WRITER_ROOT="+r.flow.Place.Root())
	stop, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := os.Create(filepath.Join(t.TempDir(), "answers"))
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = out, os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	r.hasConcurrentWriter = true
	for range 2 {
		r.run(cutover.Request{Command: cutover.CommandImport, To: cutover.Target{Kind: authority.KindSQLite}})
		r.migrateToSQLite()
		r.waitForWriterAnswer(out.Name(), "applied")
		r.run(cutover.Request{Command: cutover.CommandRollback})
		r.waitForWriterAnswer(out.Name(), "applied")
	}
	r.run(cutover.Request{Command: cutover.CommandCutover, To: cutover.Target{Kind: authority.KindSQLite}})
	r.waitForWriterAnswer(out.Name(), "applied")
	if err := errors.Join(stop.Close(), cmd.Wait()); err != nil {
		t.Fatal(err)
	}
	applied, refused := readWriterAnswers(t, out.Name())
	if len(applied) < 3 || len(refused) < 3 {
		t.Fatalf("%d commits applied, %d refused: the writer did not meet every phase", len(applied), len(refused))
	}
	r.requireOperationsAfterFixture(authority.KindSQLite, applied)
}
