//go:build compat

package compat

import (
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/exp/apidiff"
)

// Some public signatures contain internal types. Another module cannot import those, but it can use their
// fields and methods. apidiff compares their import paths only, so this file compares their members instead.

var (
	internalFolders = regexp.MustCompile(`\binternal/(\w+/)*`)
	typeChange      = regexp.MustCompile(`: changed from (.+) to (.+)$`)
	changedName     = regexp.MustCompile(`\w+`)
)

// isInternalMove reports whether the two types in apidiff's message differ only in a folder below internal/.
func isInternalMove(message string) bool {
	match := typeChange.FindStringSubmatch(message)
	if match == nil || match[1] == match[2] {
		return false
	}
	return internalFolders.ReplaceAllString(match[1], "internal/") == internalFolders.ReplaceAllString(match[2], "internal/")
}

// internalTypeChanges lists the changes to the internal types that both modules expose.
func internalTypeChanges(then, now *apidiff.Module) (changes []apidiff.Change) {
	current := exposedInternalTypes(now)
	for name, old := range exposedInternalTypes(then) {
		if current[name] == nil {
			continue // The signature that exposed it has changed, and is reported.
		}
		for _, change := range apidiff.Changes(old.Pkg(), current[name].Pkg()).Changes {
			if changedName.FindString(change.Message) == old.Name() {
				change.Message = old.Pkg().Name() + "." + change.Message
				changes = append(changes, change)
			}
		}
	}
	return changes
}

// exposedInternalTypes returns the internal types that exported names lead to, keyed as in "screen.Table".
func exposedInternalTypes(module *apidiff.Module) map[string]*types.TypeName {
	var pending []types.Type
	for _, p := range module.Packages {
		for _, name := range p.Scope().Names() {
			if object := p.Scope().Lookup(name); object.Exported() {
				pending = append(pending, object.Type())
			}
		}
	}
	exposed := map[string]*types.TypeName{}
	seen := map[types.Type]bool{}
	for ; len(pending) > 0; pending = pending[1:] {
		next := types.Unalias(pending[0])
		if seen[next] {
			continue
		}
		seen[next] = true
		if named, ok := next.(*types.Named); ok && strings.HasPrefix(named.String(), modulePath+"/internal/") {
			exposed[named.Obj().Pkg().Name()+"."+named.Obj().Name()] = named.Obj()
		}
		pending = append(pending, componentTypes(next)...)
	}
	return exposed
}

// componentTypes lists the types that a caller reaches from a value in one step.
func componentTypes(of types.Type) (components []types.Type) {
	for _, member := range members(of) {
		if member.Exported() {
			components = append(components, member.Type())
		}
	}
	switch of := of.Underlying().(type) {
	case *types.Signature:
		components = append(components, of.Params(), of.Results())
	case *types.Tuple:
		for variable := range of.Variables() {
			components = append(components, variable.Type())
		}
	case *types.Map:
		components = append(components, of.Key(), of.Elem())
	case interface{ Elem() types.Type }:
		components = append(components, of.Elem())
	}
	return components
}

func TestAPICheckFollowsMovedInternalTypes(t *testing.T) {
	t.Parallel()
	files := map[string]string{
		"go.mod": "module " + modulePath + "\ngo 1.26\n",
		"view/view.go": `package view
			import "` + modulePath + `/internal/screen"
			func Tables(width int) []screen.Table { return nil }`,
		"internal/screen/screen.go": `package screen
			type Table struct{ Title string; Rows map[int]*Row; Size Size }
			type Size struct{ lines int }
			func (*Table) Add() {}
			type Row struct{ Cells []string "json:\"cells\"" }
			type Unexposed struct{ Width int }`,
	}
	original := loadEditedAPI(t, files, strings.NewReplacer())
	then := parseAPI(t, formatAPI(original), original) // as a release is recorded
	for name, test := range map[string]struct{ from, to, want string }{
		"move only":            {},
		"added field":          {"Title string", "Title, Note string", ""},
		"unexposed type":       {"Width int", "", ""},
		"removed field":        {"Title string;", "", "screen.Table.Title: removed"},
		"removed method":       {"Add()", "add()", "screen.(*Table).Add: removed"},
		"retyped nested field": {"Cells []string", "Cells []int", "screen.Row.Cells: changed"},
		"renamed JSON field":   {"cells", "columns", "screen.Row.Cells: JSON name changed from cells"},
		"retyped parameter":    {"width int", "width uint", "view.Tables: changed"},
		"private field":        {"lines int", "rows uint", ""},
		"incomparable":         {"lines int", "lines []int", "screen.Size: old is comparable"},
		"another result":       {"[]screen.Table", "[]screen.Row", "view.Tables: changed"},
	} {
		t.Run(name, func(t *testing.T) {
			now := loadEditedAPI(t, files, strings.NewReplacer("internal/screen", "internal/cli/screen", test.from, test.to))
			found := incompatibleChanges(then, now)
			if test.want == "" {
				require.Empty(t, found)
				return
			}
			require.Len(t, found, 1)
			require.Contains(t, found[0], test.want)
		})
	}
}

// loadEditedAPI returns the API of a module with these files, after an edit of their names and texts.
func loadEditedAPI(t *testing.T, files map[string]string, edit *strings.Replacer) *apidiff.Module {
	t.Helper()
	tree := t.TempDir()
	for name, text := range files {
		path := filepath.Join(tree, edit.Replace(name))
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, []byte(edit.Replace(text)), 0o600))
	}
	return publicAPI(t, tree)
}
