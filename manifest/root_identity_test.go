package manifest

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

func bind(t *testing.T, f *Folder) Host {
	t.Helper()
	host := Host{RuntimeRoot: "/r"}
	require.NoError(t, f.EnsureRootID(&host, at(0)))
	return host
}

func isOriginal(t *testing.T, f *Folder, host Host) bool {
	t.Helper()
	here, err := f.IsOriginal(host)
	require.NoError(t, err)
	return here
}

func TestUnboundFolderIsNotACopy(t *testing.T) {
	assert.True(t, isOriginal(t, newFolder(t), Host{RuntimeRoot: "/r"}), "it counts as a copy")
}

func TestBoundFolderIsACopyOnAnotherMachine(t *testing.T) {
	t.Setenv(system.HostVariable, "host-a")
	f := newFolder(t)
	host := bind(t, f)
	assert.True(t, isOriginal(t, f, host), "it counts as a copy where it was bound")

	t.Setenv(system.HostVariable, "host-b")
	assert.False(t, isOriginal(t, f, host), "it counts as the original on another machine")

	t.Setenv(system.HostVariable, "host-a")
	assert.True(t, isOriginal(t, f, host), "it counts as a copy back on its own machine")
}

func TestFolderWithoutItsMarkerNeedsANewIdentity(t *testing.T) {
	f := newFolder(t)
	host := bind(t, f)
	oldID := host.Place.ID

	require.NoError(t, os.Remove(f.rootMarkerPath()))
	assert.False(t, isOriginal(t, f, host), "it counts as the original without its marker")

	require.NoError(t, f.EnsureRootID(&host, at(1)))
	assert.True(t, isOriginal(t, f, host), "it counts as a copy after being bound again")
	assert.NotEqual(t, oldID, host.Place.ID, "the old identity was reused")
}

func TestHostIDsMatchIfEqualUnknownOrOutdated(t *testing.T) {
	for _, test := range []struct {
		recorded, now string
		want          bool
	}{
		{"v2:mac", "v2:mac", true},
		{"kernel", "v2:mac", true}, // earlier releases recorded a Mac's kernel build
		{"", "linux", true},
		{"linux", "", true},
		{"v2:mac", "v2:other", false},
		{"v2:mac", "linux", false},
		{"linux", "other", false},
	} {
		got := sameHost(test.recorded, test.now)
		assert.Equal(t, test.want, got, "wrong result of sameHost(%q, %q)", test.recorded, test.now)
	}
}

// A restored backup must not pass for the runtime root that owns the Goal.
func TestCopiedFolderIsRecognizedAsACopy(t *testing.T) {
	original, copied := newFolder(t), newFolder(t)
	host := bind(t, original)
	require.NoError(t, original.SaveHost(host))

	require.NoError(t, os.CopyFS(copied.Dir(), os.DirFS(original.Dir())))

	assert.Equal(t, Known{Root: *host.Place}, knownOf(t, original), "the original is misjudged")
	assert.Equal(t, Known{Root: *host.Place, Copied: true}, knownOf(t, copied), "the copy is misjudged")
}

func TestBindKeepsAnExistingIdentity(t *testing.T) {
	f := newFolder(t)
	host := bind(t, f)
	want := *host.Place

	require.NoError(t, f.EnsureRootID(&host, at(1)))

	assert.Equal(t, want, *host.Place, "the identity changed")
}

func TestLeadTellsAnInterruptedStepFromAnOutdatedManifest(t *testing.T) {
	lead := &Ownership{Epoch: 3, Step: "next"}

	assert.True(t, lead.Knows(3, "previous"), "the recorded change is unknown")
	assert.True(t, lead.Knows(4, "next"), "the interrupted change is unknown")
	assert.True(t, lead.Knows(4, ""), "a claim of ownership is unknown")
	assert.False(t, lead.Knows(4, "other"), "a change that was never recorded is known")
}

func TestRenamedReplacesTheIdentityExceptInFinishedSteps(t *testing.T) {
	m := &Manifest{Target: Binding{Identity: "postgresql:aa", Revision: "postgresql:aa:7"}}
	require.NoError(t, m.AddStep(Step{Facts: map[string]string{"target": "postgresql:aa"}}))

	renamed, err := m.Renamed("postgresql:aa", "postgresql:bb")

	require.NoError(t, err)
	want := Binding{Identity: "postgresql:bb", Revision: "postgresql:bb:7"}
	assert.Equal(t, want, renamed.Target, "the target was not renamed")
	assert.Equal(t, m.Steps, renamed.Steps, "the finished steps changed")
	assert.EqualValues(t, "postgresql:aa", m.Target.Identity, "the original manifest changed")
}
