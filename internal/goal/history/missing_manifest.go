package history

import (
	"fmt"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// ManifestMissing returns the refusal for a Goal without a current manifest, which says why it has none.
func ManifestMissing(folder *manifest.Folder) *failure.Refusal {
	refusal, _ := explainMissingManifest(folder)
	return refusal
}

// ManifestDeleted is like ManifestMissing, but returns nil unless the manifest was lost.
func ManifestDeleted(folder *manifest.Folder) error {
	if refusal, wasDeleted := explainMissingManifest(folder); wasDeleted {
		return refusal
	}
	return nil
}

func explainMissingManifest(folder *manifest.Folder) (refusal *failure.Refusal, wasDeleted bool) {
	r, _ := Read(folder) // the records that can be read explain enough
	refuse := func(format string, args ...any) *failure.Refusal {
		return failure.Refuse(failure.KindRefused, "manifest_missing", format, args...)
	}
	var migration string
	var closer *Attempt // the first command since that migration which closes a manifest
	for _, a := range r.Attempts(time.Time{}) {
		switch {
		case a.MigrationID != "" && (a.Action == Migration || a.Action == Rollback):
			migration = a.MigrationID
			closer = nil
		case closer == nil && slices.Contains([]string{"restore", "adopt", "join", "leave"}, a.Action):
			closer = &a
		}
	}
	switch {
	case migration == "" && closer == nil:
		return refuse("there is no manifest, since loopx-migrate has never migrated this Goal"), false
	case migration == "":
		return refuse("the Goal came here by %s, and has not been migrated since: there is no manifest", closer.named()), false
	case closer != nil:
		return refuse("the Goal has no current manifest: %s closed that of migration %s", closer.named(), migration), false
	case r.hasManifest(migration):
		return refuse("the Goal has no current manifest: that of its last migration, %s, is closed", migration), false
	}
	return refuse("the manifest of migration %s was deleted", migration).
		WithRemedy("to verify or roll back that migration, put manifest.json back from a copy of the runtime root"), true
}

func (a Attempt) named() string {
	return fmt.Sprintf("the %s of %s", a.Action, a.At.Format(human.TimeLayout))
}
