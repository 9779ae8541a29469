package records

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Every later release must read this text. The digest is SHA-256 of the body.
const storedV1 = `{"body":{"schema_version":"loopx_migrate_lost_servers_v1","servers":[{"at":"2026-03-01T02:00:00Z","cursor":4,` +
	`"owner":"ana","reason":"deleted","store_identity":"postgresql:0123456789abcdef0123456789abcdef","tenant_id":"acme",` +
	`"urls":["postgres://team@db.example/loopx"]}]},"sha256":"a4e62505a8d38abddebd6e41fb9ea9084c584ad4cb6fe33e9eeb7ed10e3b27c3"}` + "\n"

func TestVersion1IsReadAndWrittenUnchanged(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	place, err := authority.NewPlace(t.TempDir(), "shop")
	must(err)
	folder := manifest.Open(place)
	path := filepath.Join(folder.Dir(), LostServersFile)
	must(os.MkdirAll(folder.Dir(), 0o700))
	must(os.WriteFile(path, []byte(storedV1), 0o600))

	want := LostServer{Identity: "postgresql:0123456789abcdef0123456789abcdef", Tenant: "acme", URLs: []string{"postgres://team@db.example/loopx"},
		Cursor: 4, Owner: "ana", Reason: "deleted", At: time.Date(2026, 3, 1, 2, 0, 0, 0, time.UTC)}
	if got, err := ListLostServers(folder); err != nil || !reflect.DeepEqual(got, []LostServer{want}) {
		t.Fatalf("read %+v: %v", got, err)
	}
	must(os.Remove(path))
	must(AddLostServer(folder, want))
	if text, err := os.ReadFile(path); err != nil || string(text) != storedV1 {
		t.Errorf("wrote %s: %v", text, err)
	}
}
