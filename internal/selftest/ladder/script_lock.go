package ladder

import (
	"path/filepath"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// holdOperatorLock implements "lock GOAL": until the script ends, commands on that Goal can be previewed but not
// executed.
func (s *script) holdOperatorLock(ts *testscript.TestScript, args []string) {
	place, err := authority.NewPlace(filepath.Join(ts.Getenv("GOAL"), "runtime"), args[0])
	ts.Check(err)
	ts.Check(atomicfile.MkdirAll(place.Migration(), 0o700))
	lock, err := lockfile.AcquireKernel(s.ctx, filepath.Join(place.Migration(), "operator"), 0, "loopx-migrate ladder")
	ts.Check(err)
	ts.Defer(func() { _ = lock.Release() }) // its folder is removed next
}
