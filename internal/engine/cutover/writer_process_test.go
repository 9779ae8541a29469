package cutover_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// TestMain can run the test binary as a writer that competes with a migration. The writer prints
// "applied ID" or "refused ID" for each attempt, until its standard input is closed.

// writeUntilClosed commits to whichever local store is the authority, without a pause.
func writeUntilClosed(root string) error {
	place, err := authority.NewPlace(root, rig.Goal)
	if err != nil {
		return err
	}
	closed := notifyWhenStdinCloses()
	for n := 0; ; n++ {
		select {
		case <-closed:
			return nil
		default:
		}

		id := fmt.Sprintf("writer-%d", n)
		switch err := writeOnce(place, id); {
		case err == nil:
			fmt.Println("applied", id)
		case errors.Is(err, authority.ErrAmbiguous):
			return err
		default:
			fmt.Println("refused", id)
		}
	}
}

func notifyWhenStdinCloses() <-chan struct{} {
	closed := make(chan struct{})
	go func() {
		_, _ = bufio.NewReader(os.Stdin).ReadString('\n')
		close(closed)
	}()
	return closed
}

// writeOnce follows LoopX's protocol: take the maintenance lock, read the fence and the selector, and
// commit to the store that they name.
func writeOnce(place authority.Place, id string) (err error) {
	ctx := context.Background()
	open := func(kind authority.Kind) (authority.History, error) {
		ref := driver.Ref{Kind: kind, Goal: rig.Goal, Access: driver.AccessWrite}
		switch kind {
		case authority.KindFile:
			ref.Path = place.Journal()
			ref.IdentityFile = place.StoreIdentity()
		case authority.KindSQLite:
			ref.Path = place.Database()
		default:
			return nil, fmt.Errorf("this writer cannot open a %s store", kind)
		}
		return stores.Opener{Wait: 5 * time.Second}.Open(ctx, ref)
	}
	readIdentity := func(ctx context.Context, selected fence.Selection) (authority.Identity, error) {
		history, err := open(selected.Provider)
		if err != nil {
			return "", err
		}
		identity, err := history.Identity(ctx)
		return identity, errors.Join(err, history.Close())
	}

	lock, err := lockfile.AcquireMarker(ctx, place.MaintenanceLock(), 30*time.Second)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()

	observed, err := fence.Observe(ctx, place, readIdentity)
	if err != nil {
		return err
	}
	verdict := observed.Authority()
	if verdict.Blocked {
		return errors.New(verdict.Reason)
	}

	history, err := open(verdict.Kind)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, history.Close()) }()
	head, err := history.Load(ctx)
	if err != nil {
		return err
	}
	request := rig.PlainCommitRequest(head, id)
	request.Receipts = fmt.Appendf(nil, `[{"operation_id":"%s"}]`, id)
	_, err = history.Commit(ctx, request)
	return err
}

// writeMarkdownUntilClosed keeps renewing a lease if kind is "leases", and otherwise keeps adding Todos.
func writeMarkdownUntilClosed(kind, root, state string) error {
	place, err := authority.NewPlace(root, rig.MarkdownGoal)
	if err != nil {
		return err
	}
	write := addTodo
	if kind == "leases" {
		write = renewLease
	}

	closed := notifyWhenStdinCloses()
	pace := time.NewTicker(10 * time.Millisecond)
	for n := 1; ; n++ {
		// Each Todo makes a read longer, and so more likely to meet a write. At a constant pace, a slow
		// machine would find no quiet moment before the Goal has too many Todos to migrate.
		if n > 100 {
			pace.Reset(time.Duration(n-90) * time.Millisecond)
		}
		select {
		case <-closed:
			return nil
		case <-pace.C:
		}

		switch applied, err := write(place, state, n); {
		case err != nil:
			return err
		case applied:
			fmt.Println("applied", n)
		default:
			fmt.Println("refused", n)
		}
	}
}

func hasWriterFence(place authority.Place) bool {
	_, err := os.Lstat(place.WriterFence())
	return err == nil
}

// addTodo writes as LoopX's Python code does: it checks the writer fence under the state file's kernel lock.
func addTodo(place authority.Place, state string, n int) (applied bool, err error) {
	lock, err := os.OpenFile(state+".lock", os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return false, err
	}
	if hasWriterFence(place) {
		return false, nil
	}

	text, err := os.ReadFile(state)
	if err != nil {
		return false, err
	}
	const nextSection = "\n## Next Action"
	todo := fmt.Sprintf("- [ ] Raced %d\n", n) +
		fmt.Sprintf("  <!-- loopx:todo todo_id=todo_raced_%d status=open task_class=advancement_task -->\n", n)
	edited := strings.Replace(string(text), nextSection, todo+nextSection, 1)
	return true, replaceFile(state, []byte(edited), n)
}

// renewLease writes as LoopX's TypeScript code does: it checks the writer fence under two marker locks.
func renewLease(place authority.Place, _ string, n int) (applied bool, err error) {
	for _, target := range []string{place.LeaseWriterLock(), place.LeaseLock()} {
		if err := os.MkdirAll(filepath.Dir(target), 0o700); err != nil {
			return false, err
		}
		lock, lockErr := lockfile.AcquireMarker(context.Background(), target, 30*time.Second)
		if lockErr != nil {
			return false, lockErr
		}
		defer func() { err = errors.Join(err, lock.Release()) }()
	}
	if hasWriterFence(place) {
		return false, nil
	}

	path := filepath.Join(place.LeaseDir(), "todo_fce99541009e.json")
	text, err := os.ReadFile(path)
	if err != nil {
		return false, err
	}
	var lease map[string]any
	if err := json.Unmarshal(text, &lease); err != nil {
		return false, err
	}
	lease["version"] = n + 1
	text, err = json.MarshalIndent(lease, "", "  ")
	if err != nil {
		return false, err
	}
	return true, replaceFile(path, append(text, '\n'), n)
}

// replaceFile replaces a file atomically, through a temporary file numbered n.
func replaceFile(path string, text []byte, n int) error {
	temporary := filepath.Join(filepath.Dir(path), fmt.Sprintf(".%s.%d.tmp", filepath.Base(path), n))
	if err := os.WriteFile(temporary, text, 0o600); err != nil {
		return err
	}
	return os.Rename(temporary, path)
}

// waitForWriterAnswer waits until the writer's output at path has one more "applied" or "refused".
func waitForWriterAnswer(r *rig.Rig, path, answer string) {
	r.Helper()
	before := strings.Count(r.ReadText(path), answer)
	deadline := time.Now().Add(time.Minute)
	for strings.Count(r.ReadText(path), answer) == before {
		require.True(r.T, time.Now().Before(deadline), "no commit was %s within a minute", answer)
		time.Sleep(5 * time.Millisecond)
	}
}

// readWriterAnswers returns the ids in the writer's output at path.
func readWriterAnswers(t *testing.T, path string) (applied, refused []string) {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)

	for line := range strings.Lines(string(text)) {
		answer, id, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch answer {
		case "applied":
			applied = append(applied, id)
		case "refused":
			refused = append(refused, id)
		default:
			t.Fatalf("unexpected output from the writer: %q", line)
		}
	}
	return applied, refused
}
