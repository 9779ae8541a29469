//go:build unix

package coprocess

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// TestMain is a coprocess whose commands print the process id.
func TestMain(m *testing.M) {
	if !slices.Equal(os.Args[1:], Args) {
		os.Exit(fixture.Main(m))
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	Serve(ctx, os.Stdin, os.Stdout, func(args []string) Result {
		r := Result{Stdout: fmt.Append(nil, os.Getpid()), Last: args[0] == "hang"}
		switch args[0] {
		case "die":
			_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
		case "wait":
			_ = os.WriteFile(args[1], []byte("begun"), 0o600)
			<-ctx.Done()
			r.Status = 130
		}
		return r
	})
}

func share(t *testing.T) (ctx context.Context, run func(context.Context, ...string) (pid, status int), end func()) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	ctx, end = Share(t.Context(), self, nil)
	t.Cleanup(end)
	return ctx, func(ctx context.Context, args ...string) (int, int) {
		r, _ := Run(ctx, append([]string{self}, args...))
		pid, _ := strconv.Atoi(string(r.Stdout))
		return pid, r.Status
	}, end
}

func TestAProcessServesUntilItIsSpent(t *testing.T) {
	ctx, run, end := share(t)
	first, _ := run(ctx, "status")
	if again, _ := run(ctx, "hang"); first == 0 || again != first {
		t.Errorf("processes %d and %d", first, again)
	}
	second, _ := run(ctx, "status")
	if dead, _ := run(ctx, "die"); second == 0 || second == first || dead != 0 {
		t.Errorf("after %d was spent: %d, which answered %d when it was killed", first, second, dead)
	}
	third, _ := run(ctx, "status")
	end()
	for _, pid := range []int{first, second, third} {
		if err := syscall.Kill(pid, 0); pid == 0 || !errors.Is(err, syscall.ESRCH) {
			t.Errorf("process %d after the end: %v", pid, err)
		}
	}
}

func TestACommandIsInterruptedAndDelaysNoOther(t *testing.T) {
	ctx, run, _ := share(t)
	begun := filepath.Join(t.TempDir(), "begun")
	if err := syscall.Mkfifo(begun, 0o600); err != nil {
		t.Fatal(err)
	}
	waiting, cancel := context.WithCancel(ctx)
	other := make(chan int)
	go func() {
		_, _ = os.ReadFile(begun)
		pid, _ := run(ctx, "status")
		cancel()
		other <- pid
	}()
	pid, status := run(waiting, "wait", begun)
	if beside := <-other; status != 130 || beside == 0 || beside == pid {
		t.Errorf("process %d ended with %d, beside process %d", pid, status, beside)
	}
	if next, _ := run(ctx, "status"); next == 0 || next == pid {
		t.Errorf("after %d was interrupted: %d", pid, next)
	}
}

func TestAProgramThatIsNoCoprocessGivesNoAnswer(t *testing.T) {
	for name, script := range map[string]string{"silent": "exit 2", "refusing": `echo '{"exit": 2, "status": "refused"}'; exit 2`, "missing": ""} {
		path := filepath.Join(t.TempDir(), name)
		if script != "" {
			if err := os.WriteFile(path, []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		ctx, end := Share(t.Context(), path, nil)
		if r, answered := Run(ctx, []string{path, "status"}); answered {
			t.Errorf("%s: %+v", name, r)
		}
		end()
	}
}
