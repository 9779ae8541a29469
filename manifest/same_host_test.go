package manifest

import "testing"

func TestARecordFromBeforeAMacUpdateIsOnTheSameHost(t *testing.T) {
	for ids, want := range map[[2]string]bool{
		{"kernel", "v2:mac"}: true, {"v2:mac", "v2:mac"}: true, {"v2:mac", "v2:other"}: false,
		{"v2:mac", "linux"}: false, {"linux", "other"}: false, {"", "linux"}: true, {"linux", ""}: true,
	} {
		if got := sameHost(ids[0], ids[1]); got != want {
			t.Errorf("recorded %q, now %q: %v", ids[0], ids[1], got)
		}
	}
}
