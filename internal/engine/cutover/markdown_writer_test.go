package cutover_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// startMarkdownWriter starts a process that writes "todos" or "leases". They take different kinds of lock.
func startMarkdownWriter(r *rig.MarkdownRig, kind string) (answers string, stop func()) {
	r.Helper()
	return startWriterProcess(r.T,
		"LM_FILES_WRITER="+kind, "LM_FILES_ROOT="+r.Flow.Place.Root(), "LM_FILES_STATE="+r.StatePath())
}

// freezeDespiteWriters retries the freeze, which gives up if the files change while it reads them.
func freezeDespiteWriters(r *rig.MarkdownRig) {
	r.Helper()
	deadline := time.Now().Add(5 * time.Minute)
	for {
		_, err := r.TryRun(rig.FreezeMarkdown())
		if err == nil {
			return
		}
		require.Equal(r.T, failure.KindUnreachable, failure.AsRefusal(err).Kind, "the freeze cannot be retried: %v", err)
		require.False(r.T, time.Now().After(deadline), "the freeze keeps failing: %v", err)
	}
}

func TestImportHasExactlyTheAcknowledgedChangesOfMarkdownWriters(t *testing.T) {
	r := rig.NewMarkdown(t)
	r.Flow.LockWait = 30 * time.Second
	r.SkipsRootHash = true
	todoAnswers, stopTodoWriter := startMarkdownWriter(r, "todos")
	leaseAnswers, stopLeaseWriter := startMarkdownWriter(r, "leases")
	waitForWriterAnswer(r.Rig, todoAnswers, "applied")
	waitForWriterAnswer(r.Rig, leaseAnswers, "applied")

	freezeDespiteWriters(r)
	waitForWriterAnswer(r.Rig, todoAnswers, "refused")
	waitForWriterAnswer(r.Rig, leaseAnswers, "refused")
	head := r.FinishMigration()
	stopTodoWriter()
	stopLeaseWriter()

	added, refused := readWriterAnswers(t, todoAnswers)
	require.NotEmpty(t, added, "no Todo was added")
	require.NotEmpty(t, refused, "no Todo was refused")
	assert.Equal(t, len(added), strings.Count(head, "todo_raced_"), "wrong number of the writer's Todos in the head")
	for _, number := range added {
		assert.Contains(t, head, `"todo_raced_`+number+`"`, "an acknowledged Todo was lost")
	}

	renewals, _ := readWriterAnswers(t, leaseAnswers)
	require.NotEmpty(t, renewals, "the lease was never renewed")
	last, err := strconv.Atoi(renewals[len(renewals)-1])
	require.NoError(t, err)
	assert.Contains(t, head, fmt.Sprintf(`"version":%d,`, last+1), "the lease is not that of the last renewal")
}
