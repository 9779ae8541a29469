package manifest

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestNewerFormatsAreNotCalledTampered(t *testing.T) {
	f := &Folder{dir: t.TempDir(), goal: "shop"}
	command := Command{OperationID: "op-1", Principal: "ops", GoalID: "shop"}
	for _, c := range []struct {
		path, format string
		read         func() error
	}{
		{filepath.Join(f.dir, "manifest.json"), "loopx_migration_manifest", func() error { _, err := f.Load(); return err }},
		{filepath.Join(f.dir, "host.json"), "loopx_migrate_host", func() error { _, err := f.LoadHost(); return err }},
		{f.grantsPath(), "loopx_migrate_grants", func() error { _, _, err := f.LoadGrants(); return err }},
		{f.outcomePath(command), "loopx_migrate_outcome", func() error { _, err := f.Outcome(command); return err }},
		{f.lastSeenCommitPath(), "loopx_migrate_seen", func() error { _, err := f.Seen(); return err }},
	} {
		for schema, want := range map[string]bool{c.format + "_v3": true, c.format + "_v10": true, c.format + "_v1": false, "other_v2": false} {
			_ = os.Remove(c.path) // a newer document is never replaced
			if err := seenFormat.write(c.path, map[string]any{"schema_version": schema, "added_later": true}); err != nil {
				t.Fatal(err)
			}
			err := c.read()
			_, isNewer := errors.AsType[*NewerError](err)
			_, isTampered := errors.AsType[*TamperedError](err)
			if isNewer != want || isTampered == want {
				t.Errorf("%s as %s: %v", c.format, schema, err)
			}
		}
	}
}

func TestSeenWithoutAVersionIsRead(t *testing.T) {
	f := &Folder{dir: t.TempDir()}
	if err := seenFormat.write(f.lastSeenCommitPath(), map[string]any{"store_identity": "sqlite:1", "cursor": 236, "mark": "ab"}); err != nil {
		t.Fatal(err)
	}
	if seen, err := f.Seen(); err != nil || seen.Cursor != 236 || seen.Mark != "ab" {
		t.Errorf("%+v, %v", seen, err)
	}
}
