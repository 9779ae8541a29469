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

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/store"
)

// writeUntilClosed commits through LoopX's protocol, one small transaction after the
// other, until its standard input is closed, and prints each answer: the maintenance
// lock first; under it fence and selector; then the store they name, and no other.
func writeUntilClosed(root string) error {
	place, err := authority.NewPlace(root, goal)
	if err != nil {
		return err
	}
	closed := make(chan struct{})
	go func() {
		_, _ = bufio.NewReader(os.Stdin).ReadString('\n')
		close(closed)
	}()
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

func writeOnce(place authority.Place, id string) (err error) {
	ctx := context.Background()
	lock, err := lockfile.AcquireMarker(ctx, place.MaintenanceLock(), 30*time.Second)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	opener := store.Opener{Wait: 5 * time.Second}
	refs := map[authority.Kind]side.Ref{
		authority.KindFile:   {Kind: authority.KindFile, Goal: goal, Path: place.Journal(), IdentityFile: place.StoreIdentity(), Access: side.AccessWrite},
		authority.KindSQLite: {Kind: authority.KindSQLite, Goal: goal, Path: place.Database(), Access: side.AccessWrite},
	}
	observed, err := fence.Observe(ctx, place, func(ctx context.Context, selected fence.Selection) (authority.Identity, error) {
		s, err := opener.Open(ctx, refs[selected.Provider])
		if err != nil {
			return "", err
		}
		identity, err := s.Identity(ctx)
		return identity, errors.Join(err, s.Close())
	})
	if err != nil {
		return err
	}
	v := observed.Authority()
	if v.Blocked {
		return errors.New(v.Reason)
	}
	s, err := opener.Open(ctx, refs[v.Kind])
	if err != nil {
		return err
	}
	head, err := s.Load(ctx)
	if err != nil {
		return errors.Join(err, s.Close())
	}
	_, err = s.Commit(ctx, authority.CommitRequest{Expected: head.Revision, OperationID: id, Events: []byte("[]"),
		Projection: head.Projection, Receipts: []byte(`[{"operation_id":"` + id + `"}]`)})
	return errors.Join(err, s.Close())
}

// writeMarkdownUntilClosed writes legacy files as LoopX's writers do, one change after the
// other until its input is closed: Todos under the kernel lock of the state file, which is
// the Python family, leases under the two marker locks, which is the TypeScript one. Under
// the lock it looks for the writer fence, and prints what became of each change.
func writeMarkdownUntilClosed(kind, root, state string) error {
	place, err := authority.NewPlace(root, markdownGoal)
	if err != nil {
		return err
	}
	closed := make(chan struct{})
	go func() {
		_, _ = bufio.NewReader(os.Stdin).ReadString('\n')
		close(closed)
	}()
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
		write := addTodo
		if kind == "leases" {
			write = renewLease
		}
		done, err := write(place, state, n)
		if err != nil {
			return err
		}
		fmt.Println(map[bool]string{true: "applied", false: "refused"}[done], n)
	}
}

func hasWriterFence(place authority.Place) bool {
	_, err := os.Lstat(place.WriterFence())
	return err == nil
}

func addTodo(place authority.Place, state string, n int) (done bool, err error) {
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
	todo := fmt.Sprintf("- [ ] Raced %d\n  <!-- loopx:todo todo_id=todo_raced_%d status=open task_class=advancement_task -->\n\n## Next Action", n, n)
	return true, replaceFile(state, []byte(strings.Replace(string(text), "\n## Next Action", todo, 1)), n)
}

func renewLease(place authority.Place, _ string, n int) (done bool, err error) {
	for _, target := range []string{place.LeaseWriterLock(), place.LeaseLock()} {
		if err := os.MkdirAll(filepath.Dir(target), 0o700); err != nil {
			return false, err
		}
		lock, err := lockfile.AcquireMarker(context.Background(), target, 30*time.Second)
		if err != nil {
			return false, err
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
	if text, err = json.MarshalIndent(lease, "", "  "); err != nil {
		return false, err
	}
	return true, replaceFile(path, append(text, '\n'), n)
}

func replaceFile(path string, text []byte, n int) error {
	temporary := filepath.Join(filepath.Dir(path), fmt.Sprintf(".%s.%d.tmp", filepath.Base(path), n))
	return errors.Join(os.WriteFile(temporary, text, 0o600), os.Rename(temporary, path))
}

// waitForWriterAnswer returns once the writer has got another answer of that kind.
func (r *rig) waitForWriterAnswer(path, answer string) {
	r.Helper()
	count := func() int {
		text, err := os.ReadFile(path)
		if err != nil {
			r.Fatal(err)
		}
		return strings.Count(string(text), answer)
	}
	before := count()
	for deadline := time.Now().Add(time.Minute); count() == before; time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			r.Fatalf("no commit was %s within a minute", answer)
		}
	}
}

func readWriterAnswers(t *testing.T, path string) (applied, refused []string) {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		answer, id, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch answer {
		case "applied":
			applied = append(applied, id)
		case "refused":
			refused = append(refused, id)
		default:
			t.Fatalf("the writer said %q", line)
		}
	}
	return applied, refused
}
