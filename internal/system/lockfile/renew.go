package lockfile

import (
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

const (
	renewEvery = 500 * time.Millisecond
	// claimLifetime is how long LoopX respects a claim after its last renewal. It is below LoopX's lock timeout of
	// 5 s, so a waiting writer outlasts the claim of a killed process.
	claimLifetime = 4 * time.Second
)

// renew sets the file's modification time so that LoopX, which judges a file without a process id by its age,
// respects it for the given lifetime.
func (m *marker) renew(lifetime time.Duration) error {
	return system.Touch(m.file.Fd(), time.Now().Add(lifetime-unreadableAge))
}

// keepMarkerRenewed renews a marker and its claim until stop returns.
func keepMarkerRenewed(lock, claim *marker) (stop func()) {
	// A failed renewal can only let the lock expire, which Check and Release report.
	renew := func() { _, _ = lock.renew(unreadableAge), claim.renew(claimLifetime) }
	renew()
	done := make(chan struct{})
	var renewing sync.WaitGroup
	renewing.Go(func() {
		ticker := time.NewTicker(renewEvery)
		defer ticker.Stop()
		for {
			select {
			case <-done:
				return
			case <-ticker.C:
				renew()
			}
		}
	})
	return func() {
		close(done)
		renewing.Wait()
	}
}
