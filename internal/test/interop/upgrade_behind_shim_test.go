//go:build interop && linux

package interop

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// asdf and mise install each release in a folder of its own, and put a script on PATH.
func TestStatusNamesTheProgramThatTheHookKeepsAfterAShimIsSwitched(t *testing.T) {
	t.Parallel()
	c := newBusyCustomer(t, program(t, built))
	install := func(release string) string {
		path := filepath.Join(c.Home, "installs", release, "loopx-migrate")
		c.Sh(fmt.Sprintf(`install -D '%[1]s' '%[2]s' && rm '%[3]s' &&
			printf '#!/bin/sh\nexec %[2]s "$@"\n' > '%[3]s' && chmod +x '%[3]s'`, program(t, built), path, c.program))
		return path
	}
	earlier := install("1")
	c.Sh("loopx-migrate hook --yes")
	c.Shell("loopx-migrate status").OK(t).WantAbsent(t, "hook --confirm")
	const readHook = "cat ~/.local/state/loopx-migrate/plain/* | sha256sum"
	files := c.Sh(readHook)

	later := install("2")

	for _, status := range []string{"status --strict", "status --all --strict"} {
		c.Expect("loopx-migrate "+status, 0, earlier, later, "loopx-migrate hook --confirm")
	}
	require.Equal(t, files, c.Sh(readHook), "status has changed the hook")
	c.Sh("loopx-migrate hook --yes && rm " + earlier + " && " + agentWrite())
	c.Shell("loopx-migrate status").OK(t).WantAbsent(t, "hook --confirm")
}
