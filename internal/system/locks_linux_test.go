package system_test

import (
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// The kernel hands out its table of locks a page at a time. Whoever releases a lock between two
// pages makes a reader skip another one.
func TestALockIsFoundWhileOthersComeAndGo_Slow(t *testing.T) {
	dir := t.TempDir()
	lock := func(name string) *os.File {
		file, err := os.Create(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { file.Close() })
		if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX); err != nil {
			t.Fatal(err)
		}
		return file
	}
	var others sync.WaitGroup
	defer others.Wait()
	done := make(chan struct{})
	defer close(done)
	var held []os.FileInfo
	for i := range 200 { // some pages of locks
		if i%20 == 0 {
			info, err := lock("held" + strconv.Itoa(i)).Stat()
			if err != nil {
				t.Fatal(err)
			}
			held = append(held, info)
		}
		file := lock(strconv.Itoa(i))
		others.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}
				_ = syscall.Flock(int(file.Fd()), syscall.LOCK_UN)
				time.Sleep(100 * time.Microsecond)
				_ = syscall.Flock(int(file.Fd()), syscall.LOCK_EX)
			}
		})
	}
	missed := 0
	const looks = 1000
	for i := range looks {
		if system.LockHolder(held[i%len(held)]) != os.Getpid() {
			missed++
		}
	}
	if missed > looks/100 { // the kernel promises nothing while the reader is kept waiting between two pages
		t.Errorf("%d of %d looks did not find who holds the lock", missed, looks)
	}
}
