//go:build interop && linux

package interop

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCase186ProjectRegistryLostWithTwoGoals_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomer(t)
	c.Sh("mkdir ~/bakery")
	user := c.In(filepath.Join(c.Home, "bakery"))
	user.Sh(`set -e
		for g in bread cakes; do
			loopx bootstrap --project . --goal-id $g --objective "Sell $g" --state-file plans/$g/STATE.md
		done
		rm -r .loopx
		loopx-migrate --goal-id bread --registry ~/.loopx/registry.global.json export --to backup:bread.tar.gz --yes
		loopx-migrate --goal-id bread restore bread.tar.gz --yes`)
	user.Expect("loopx quota should-run --goal-id cakes", 1)
	user.RunCLI("status --all").Want(t, 6).WantMatch(t, `cakes +SQLite +no`)

	printed := strings.Split(strings.TrimSpace(user.RunCLI("status --goal-id cakes").Want(t, 3).Text), "\n")
	status := user.Expect(printed[len(printed)-1], 6)
	cures := regexp.MustCompile("`(loopx-migrate [^`]*) --confirm`").FindAllStringSubmatch(status, -1)
	require.NotEmpty(t, cures, status)
	for _, cure := range cures {
		user.Sh(cure[1] + " --yes")
	}
	user.Expect("loopx-migrate status --goal-id cakes", 0, "agents can work")
	user.Sh("loopx quota should-run --goal-id cakes")
}
