package check

import (
	"errors"
	"os"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func TestTheRecordOfANewerReleaseIsNotReplaced(t *testing.T) {
	place, err := authority.NewPlace(t.TempDir(), "shop")
	if err != nil {
		t.Fatal(err)
	}
	c := Checker{Goal: &storeops.Goal{Place: place, Folder: manifest.Open(place)}, Installation: &loopx.Installation{Program: loopx.None}}
	const newer = `{"schema_version":"loopx_migrate_loopx_check_v2"}`
	if err := errors.Join(os.MkdirAll(c.Goal.Folder.Dir(), 0o700), os.WriteFile(c.recordPath(), []byte(newer), 0o600)); err != nil {
		t.Fatal(err)
	}
	_, read := c.Recorded(t.Context())
	for _, err := range []error{read, c.Save(t.Context(), authority.KindSQLite, &loopx.Report{})} {
		if _, is := errors.AsType[*versioned.NewerError](err); !is {
			t.Errorf("got %v, want the refusal of a newer format", err)
		}
	}
	if text, err := os.ReadFile(c.recordPath()); string(text) != newer {
		t.Errorf("the file has %q: %v", text, err)
	}
}
