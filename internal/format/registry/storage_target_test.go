package registry

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestOnlyTheStorageTargetOfThatGoalGoes(t *testing.T) {
	const other = `{"id": "other", "coordination": {"storage_target": 1}}`
	// The file is indented as LoopX does it; keys, their order and the spelling of values stay.
	words := func(text string) []string { return strings.Split(strings.Join(strings.Fields(text), ""), ",") }
	for before, after := range map[string]string{
		`{"storage_target": {"a": [1]}}`:                     `{}`,
		`{"storage_target": {} , "z": "\u00e9,"}`:            `{ "z": "\u00e9,"}`,
		"{\n \"b\": 1.0,\n \"storage_target\": {}\n}":        "{\n \"b\": 1.0\n}",
		"{\"b\": 1,\n \"storage_target\": null,\n \"a\": 2}": "{\"b\": 1,\n \"a\": 2}",
		`{"b": {"storage_target": 1}}`:                       `{"b": {"storage_target": 1}}`,
		`null`:                                               `null`,
	} {
		registry := func(coordination string) string {
			return `{"goals": [7, ` + other + `, {"coordination": ` + coordination + `, "id": "shop"}]}` + "\n"
		}
		path := filepath.Join(t.TempDir(), "registry.json")
		if err := os.WriteFile(path, []byte(registry(before)), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := DropStorageTarget(t.Context(), path, "shop", time.Second); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(path); err != nil || !slices.Equal(words(string(got)), words(registry(after))) {
			t.Errorf("%s became %s (%v)", before, got, err)
		}
	}
}

// The older schema only selects SQLite for a Goal in Markdown files, and LoopX's connect works with it after a move.
func TestOnlyTheTargetOfACreationIsFound(t *testing.T) {
	for schema, isFound := range map[string]bool{
		"loopx_new_goal_storage_target_v1": true,
		"loopx_new_goal_storage_target_v0": false,
	} {
		path := filepath.Join(t.TempDir(), "registry.json")
		text := `{"goals": [{"id": "shop", "coordination": {"storage_target": {"schema_version": "` + schema + `"}}}]}`
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if found := FindCreationTarget(path, "shop"); (found == path) != isFound {
			t.Errorf("%s: found %q", schema, found)
		}
		if found := FindCreationTarget(path, "other"); found != "" {
			t.Errorf("%s: found %q for another Goal", schema, found)
		}
	}
}
