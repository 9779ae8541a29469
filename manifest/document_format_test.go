package manifest

import (
	"bytes"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAnyChangedByteIsRefused(t *testing.T) {
	for _, document := range storeEachDocument(t, newFolder(t)) {
		t.Run(document.schema, func(t *testing.T) {
			require.NoError(t, document.read(), "the intact document was refused")
			intact, err := os.ReadFile(document.path)
			require.NoError(t, err)

			for i := range intact {
				damaged := bytes.Clone(intact)
				damaged[i] ^= 1
				require.NoError(t, os.WriteFile(document.path, damaged, 0o600))

				err := document.read()

				require.Error(t, err, "a change of byte %d (%q) was accepted", i, intact[i])
				requireTampered(t, err, document.path)
			}
		})
	}
}

func TestDocumentWithoutItsLastByteIsRefused(t *testing.T) {
	for _, document := range storeEachDocument(t, newFolder(t)) {
		t.Run(document.schema, func(t *testing.T) {
			info, err := os.Stat(document.path)
			require.NoError(t, err)
			require.NoError(t, os.Truncate(document.path, info.Size()-1))

			requireTampered(t, document.read(), document.path)
		})
	}
}

// replaceWithUnknownKey replaces a document with one that has a valid checksum,
// the given schema, and a key that this release does not know.
func replaceWithUnknownKey(t *testing.T, path, schema string) {
	t.Helper()
	require.NoError(t, os.Remove(path)) // write never replaces a newer document
	body := map[string]any{"schema_version": schema, "added_later": true}
	require.NoError(t, seenFormat.write(path, body))
}

func TestNewerVersionIsNotReportedAsTampering(t *testing.T) {
	for _, document := range storeEachDocument(t, newFolder(t)) {
		for _, schema := range []string{document.schema + "_v4", document.schema + "_v10"} {
			t.Run(schema, func(t *testing.T) {
				replaceWithUnknownKey(t, document.path, schema)

				err := document.read()

				assert.ErrorAs(t, err, new(*NewerError))
				assert.NotErrorAs(t, err, new(*TamperedError))
			})
		}
	}
}

func TestUnknownKeyWithoutANewerVersionIsTampering(t *testing.T) {
	for _, document := range storeEachDocument(t, newFolder(t)) {
		for _, schema := range []string{document.schema + "_v1", "other_v2"} {
			t.Run(document.schema+" as "+schema, func(t *testing.T) {
				replaceWithUnknownKey(t, document.path, schema)

				err := document.read()

				requireTampered(t, err, document.path)
				assert.NotErrorAs(t, err, new(*NewerError))
			})
		}
	}
}
