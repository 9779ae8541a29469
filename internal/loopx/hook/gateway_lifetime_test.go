//go:build unix

package hook

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

const servingScript = "#!/bin/sh\necho /tmp/plain-1.sock\n"

func replaceProgram(t *testing.T, path, script string) {
	t.Helper()
	require.NoError(t, fixture.WriteExecutable(path+".new", []byte(script), 0o700))
	require.NoError(t, os.Rename(path+".new", path))
}

func setProgram(t *testing.T, u User, path string) {
	t.Helper()
	s, err := u.readSettings()
	require.NoError(t, err)
	s.Program = path
	require.NoError(t, settingsFormat.Write(u.path(settingsName), s))
}

// startWatching returns the context of a gateway that the hook has started from program.
func startWatching(t *testing.T) (u User, program string, serving context.Context) {
	t.Helper()
	u, _, _ = installed(t)
	program = filepath.Join(u.Home, "loopx-migrate")
	replaceProgram(t, program, servingScript)
	setProgram(t, u, program)
	serving, stop := u.WhileCurrent(t.Context())
	t.Cleanup(stop)
	return u, program, serving
}

func awaitEnd(t *testing.T, serving context.Context) {
	t.Helper()
	clitest.Await(t, "the gateway's end", func() bool { return serving.Err() != nil })
}

func TestGatewayOutlivesProgramsThatDoNotServe(t *testing.T) {
	for name, ending := range map[string]string{"it fails": "exit 1", "it is another program": "echo hello"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u, program, serving := startWatching(t)

			require.NoError(t, os.Remove(program))
			replaceProgram(t, program, "#!/bin/sh\necho tried >>~/trials\n"+ending+"\n")
			clitest.Await(t, "a second trial", func() bool {
				trials, _ := os.ReadFile(filepath.Join(u.Home, "trials"))
				return serving.Err() != nil || strings.Count(string(trials), "tried") > 1
			})
			require.NoError(t, serving.Err(), "the gateway has ended, and none can replace it")

			replaceProgram(t, program, servingScript)
			awaitEnd(t, serving)
		})
	}
}

func TestGatewayEndsWhenTheHookGetsAnotherProgram(t *testing.T) {
	u, program, serving := startWatching(t)
	replaceProgram(t, program+"-2", servingScript)

	setProgram(t, u, program+"-2")

	awaitEnd(t, serving)
}

func TestGatewayIsOutdatedByAnotherProgramOrAnotherReleasesFiles(t *testing.T) {
	u, _, _ := installed(t)
	self, err := os.Executable()
	require.NoError(t, err)
	link := filepath.Join(t.TempDir(), "loopx-migrate")
	require.NoError(t, os.Symlink(self, link))
	setProgram(t, u, link)
	assert.Empty(t, u.DescribeOutdatedGateway(self), "with a link to this program, and this release's files")

	setProgram(t, u, "/bin/sh")
	assert.Equal(t, "the hook starts /bin/sh for agents, and this program is "+self, u.DescribeOutdatedGateway(self))

	setProgram(t, u, self)
	s, err := u.readSettings()
	require.NoError(t, err)
	s.Files["plain.cjs"] = authority.DigestOf([]byte("older"))
	require.NoError(t, settingsFormat.Write(u.path(settingsName), s))
	assert.Contains(t, u.DescribeOutdatedGateway(self), "an earlier release's gateway")
}
