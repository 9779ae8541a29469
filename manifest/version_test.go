package manifest

import (
	"cmp"
	"encoding"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// jsonKeys lists the JSON keys of a type as dotted paths.
func jsonKeys(t reflect.Type, prefix string) (keys []string) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || t.Implements(reflect.TypeFor[encoding.TextMarshaler]()) {
		return nil
	}
	for field := range t.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		switch {
		case field.Anonymous && name == "":
			keys = append(keys, jsonKeys(field.Type, prefix)...)
		case field.IsExported() && name != "-":
			key := prefix + cmp.Or(name, field.Name)
			keys = append(keys, key)
			keys = append(keys, jsonKeys(field.Type, key+".")...)
		}
	}
	return keys
}

// declaredKeys returns the keys of a schema and of its earlier versions. Each
// line of testdata/keys.txt names a version and the keys that it added. The lines
// of released versions never change.
func declaredKeys(t *testing.T, schema string) (keys []string) {
	t.Helper()
	text, err := os.ReadFile("testdata/keys.txt")
	require.NoError(t, err)
	document := []byte(`{"schema_version":"` + schema + `"}`)
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		version, added := words[0], words[1:]
		isEarlier := CheckFormat("", document, version) != nil
		if version == schema || isEarlier {
			keys = append(keys, added...)
		}
	}
	return keys
}

// Earlier releases decode strictly, and would report an unknown key as tampering.
func TestEveryStoredKeyBelongsToAVersion(t *testing.T) {
	for schema, document := range map[string]reflect.Type{
		manifestFormat.Schema: reflect.TypeFor[Manifest](),
		outcomeFormat.Schema:  reflect.TypeFor[Outcome](),
		grantsFormat.Schema:   reflect.TypeFor[Grants](),
		hostFormat.Schema:     reflect.TypeFor[Host](),
		seenFormat.Schema:     reflect.TypeFor[seenDocument](),
	} {
		declared := declaredKeys(t, schema)
		for _, key := range jsonKeys(document, "") {
			if !slices.Contains(declared, key) {
				t.Errorf("the key %s needs a version after %s", key, schema)
			}
		}
	}
}

func TestManifestIsSavedInTheOldestVersionThatHasItsKeys(t *testing.T) {
	// Release b1effc32 wrote this key of version 2 under version 1.
	f := newFolder(t)
	m := newManifest(t, "mig-1", PhaseFrozen)
	m.Intent = &Intent{OldestFormats: true}
	require.NoError(t, manifestFormat.write(filepath.Join(f.Dir(), "manifest.json"), m))
	saved, err := f.Load()
	require.NoError(t, err, "that release's manifest was refused")

	saved = save(t, f, saved, m)
	assert.Equal(t, "loopx_migration_manifest_v2", saved.Manifest.SchemaVersion,
		"wrong version with the key")

	m.Intent = nil
	saved = save(t, f, saved, m)
	assert.Equal(t, "loopx_migration_manifest_v1", saved.Manifest.SchemaVersion,
		"wrong version without the key")
}

func TestSeenWithoutAVersionIsRead(t *testing.T) {
	f := newFolder(t)
	body := map[string]any{"store_identity": "sqlite:1", "cursor": 236, "mark": "ab"}
	require.NoError(t, seenFormat.write(f.lastSeenCommitPath(), body))

	got, err := f.Seen()

	require.NoError(t, err)
	assert.Equal(t, Seen{Identity: "sqlite:1", Cursor: 236, Mark: "ab"}, got, "seen.json was misread")
}
