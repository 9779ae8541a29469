package manifest

import (
	"encoding"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// keysOf lists the JSON keys of a type as dotted paths.
func keysOf(t reflect.Type, prefix string) (keys []string) {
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
			keys = append(keys, keysOf(field.Type, prefix)...)
		case field.IsExported() && name != "-":
			if name == "" {
				name = field.Name
			}
			keys = append(append(keys, prefix+name), keysOf(field.Type, prefix+name+".")...)
		}
	}
	return keys
}

// An earlier release decodes strictly, and would call a key that it does not know tampering. Each line of
// testdata/keys.txt names a version and the keys that it added. The lines of released versions never change.
func TestEveryStoredKeyBelongsToAVersion(t *testing.T) {
	text, err := os.ReadFile("testdata/keys.txt")
	if err != nil {
		t.Fatal(err)
	}
	for newest, document := range map[string]any{manifestFormat.Schema: &Manifest{}, outcomeFormat.Schema: &Outcome{},
		grantsFormat.Schema: &Grants{}, hostFormat.Schema: &Host{}, seenFormat.Schema: &seenDocument{}} {
		var versioned []string
		for line := range strings.Lines(string(text)) {
			if words := strings.Fields(line); words[0] == newest || CheckFormat("", []byte(`{"schema_version":"`+newest+`"}`), words[0]) != nil {
				versioned = append(versioned, words[1:]...)
			}
		}
		added := slices.DeleteFunc(keysOf(reflect.TypeOf(document), ""), func(key string) bool { return slices.Contains(versioned, key) })
		if len(added) > 0 {
			t.Errorf("keys that need a version after %s: %s", newest, strings.Join(added, " "))
		}
	}
}

func TestManifestHasTheOldestVersionThatHoldsItsKeys(t *testing.T) {
	f := &Folder{dir: t.TempDir(), goal: "shop"}
	m := &Manifest{SchemaVersion: SchemaVersion, GoalID: "shop", Phase: PhaseFrozen, Intent: &Intent{OldestFormats: true}}
	if err := manifestFormat.write(f.dir+"/manifest.json", m); err != nil { // as b1effc32 did
		t.Fatal(err)
	}
	saved, err := f.Load()
	for _, want := range []string{"loopx_migration_manifest_v2", "loopx_migration_manifest_v1"} {
		if err == nil {
			saved, err = f.Save(saved, m)
		}
		if err != nil || saved.Manifest.SchemaVersion != want {
			t.Fatalf("%+v, %v, want %s", saved.Manifest, err, want)
		}
		m.Intent = nil
	}
}
