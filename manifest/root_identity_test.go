package manifest

import (
	"os"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// A folder is where it was bound only with the file that it was bound by, on the machine it was bound on.
func TestAFolderKnowsItsPlace(t *testing.T) {
	t.Setenv(system.HostVariable, "host-a")
	f := newFolder(t)
	host := Host{RuntimeRoot: "/r"}
	if here, err := f.Here(host); err != nil || !here {
		t.Errorf("before it is bound: %t, %v", here, err)
	}
	if err := f.Bind(&host, time.Now()); err != nil {
		t.Fatal(err)
	}
	is := func(what string, want bool) {
		t.Helper()
		if here, err := f.Here(host); err != nil || here != want {
			t.Errorf("%s: %t, %v, want %t", what, here, err, want)
		}
	}
	is("where it was bound", true)
	t.Setenv(system.HostVariable, "host-b")
	is("on another machine", false)
	t.Setenv(system.HostVariable, "host-a")
	is("back again", true)
	if err := os.Remove(f.rootMarkerPath()); err != nil {
		t.Fatal(err)
	}
	is("without the file beside it", false)
	id := host.Place.ID
	if err := f.Bind(&host, time.Now()); err != nil {
		t.Fatal(err)
	}
	is("bound anew", true)
	if host.Place.ID == id {
		t.Error("a folder that is bound anew took the name of the old one")
	}
}
