//go:build faultinject

package crashtest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// listOperationsOfCopies returns, for each SQLite file in a folder, which of the operations it has.
func listOperationsOfCopies(t *testing.T, folder string, operations ...string) (files []string) {
	paths, err := filepath.Glob(filepath.Join(folder, "*.sqlite"))
	require.NoError(t, err)
	for _, path := range paths {
		ref := driver.Ref{Kind: authority.KindSQLite, Goal: fixture.HistoryGoal, Path: path}
		file, err := stores.Opener{}.Open(t.Context(), ref)
		require.NoError(t, err)
		var found []string
		for _, operation := range operations {
			if _, err := file.Receipt(t.Context(), operation); err == nil {
				found = append(found, operation)
			}
		}
		require.NoError(t, file.Close())
		files = append(files, strings.Join(found, " "))
	}
	return files
}

func TestBrokenLocalCopyKeepsTheCommitsThatWereGivenUp(t *testing.T) {
	t.Parallel()
	const givenUp, later = workPrefix + "001", workPrefix + "002"
	w := replayWalk(t, "sqlite cutover:db1 write")
	host := w.owner.host
	folder := filepath.Join(host.Home, "copies")
	require.NoError(t, os.Mkdir(folder, 0o700))
	poll := append([]string{w.program}, strings.Fields("import --all --from=postgres --follow --for=1ms --yes")...)
	poll = append(poll, "--to=sqlite:"+folder)
	host.Run(poll...).OK(t)
	w.act("down", "db1")
	w.require(w.perform(w.owner, "rollback"))
	w.require(w.perform(w.owner, w.cutoverArgs("db2")...))
	commitWork(t, w.server("db2").observer(), "postgresql", later)
	place, err := authority.NewPlace(w.owner.world.root, fixture.HistoryGoal)
	require.NoError(t, err)
	record := filepath.Join(place.Migration(), "copy.json")
	host.Sh(fmt.Sprintf("cp -a ~/copies ~/saved && cp '%s' ~/record", record))

	faults := []string{"kill:%d"}
	if fixture.Long() {
		faults = append(faults, "error:%d:EIO", "lost:%d:EIO")
	}
	for _, fault := range faults {
		for n := 1; ; n++ {
			host.Sh(fmt.Sprintf("rm -r ~/copies && cp -a ~/saved ~/copies && cp ~/record '%s'", record))
			trace := filepath.Join(t.TempDir(), "trace")
			host.With("LM_FAULT="+fmt.Sprintf(fault, n), "LM_FAULT_TRACE="+trace).Run(poll...)
			effects := strings.Split(strings.TrimSpace(w.owner.read(trace)), "\n")
			if len(effects) < n {
				require.Contains(t, strings.Join(effects, "\n"), "set-aside", "the file was never set aside")
				break
			}

			host.Run(poll...).OK(t)

			at := fmt.Sprintf(fault, n) + " at effect " + effects[n-1]
			assert.Equal(t, []string{givenUp}, listOperationsOfCopies(t, folder+"/set-aside", givenUp, later), at)
			assert.Equal(t, []string{later}, listOperationsOfCopies(t, folder, givenUp, later), at)
			assert.Contains(t, w.owner.read(record), w.server("db2").identity, at)
		}
	}
}
