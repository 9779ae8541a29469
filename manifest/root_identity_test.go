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
	require.NoError(t, f.Bind(&host, at(0)))
	return host
}

func isOriginal(t *testing.T, f *Folder, host Host) bool {
	t.Helper()
	here, err := f.Here(host)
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

	require.NoError(t, f.Bind(&host, at(1)))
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
