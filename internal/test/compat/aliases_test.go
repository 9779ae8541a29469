//go:build compat

package compat

import (
	"go/types"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/exp/apidiff"
)

// useReleasedTypeNames finds the released types that are now aliases, and gives each type behind such an alias its
// released package and name. apidiff identifies a type by those two. Without this it would report every signature that
// has a moved type, and compare none of that type's members.
func useReleasedTypeNames(then, now *apidiff.Module) (restore func()) {
	old := importedPackages(then)
	saved := map[*types.TypeName]types.TypeName{}
	for _, p := range now.Packages {
		for _, name := range p.Scope().Names() {
			alias, isType := p.Scope().Lookup(name).(*types.TypeName)
			if !isType || !alias.IsAlias() || !definesType(old[p.Path()], name) {
				continue
			}
			target, isNamed := types.Unalias(alias.Type()).(*types.Named)
			if !isNamed {
				continue
			}
			if _, isRenamed := saved[target.Obj()]; !isRenamed { // a merger of two released types is reported
				saved[target.Obj()] = *target.Obj()
				*target.Obj() = *types.NewTypeName(alias.Pos(), p, name, target)
			}
		}
	}
	return func() {
		for object, original := range saved {
			*object = original
		}
	}
}

func definesType(p *types.Package, name string) bool {
	if p == nil {
		return false
	}
	object, isType := p.Scope().Lookup(name).(*types.TypeName)
	return isType && !object.IsAlias()
}

func TestAPICheckFollowsAliasesToOtherPackages(t *testing.T) {
	t.Parallel()
	const declarations = `
		type Status struct{ State string "json:\"state\""; Size Size }
		func (Status) Err() error { return nil }
		type Size struct{ lines int }`
	files := map[string]string{
		"go.mod":           "module " + modulePath + "\ngo 1.26\n",
		"engine/engine.go": "package engine" + declarations,
		"bench/doc.go":     "package bench",
		"view/view.go": `package view
			import "` + modulePath + `/engine"
			func Print(engine.Status) {}`,
	}
	original := loadEditedAPI(t, files, strings.NewReplacer())
	then := parseAPI(t, formatAPI(original), original)
	files["internal/health/health.go"] = "package health" + strings.ReplaceAll(declarations, "Status", "Report")
	files["engine/engine.go"] = `package engine
		import "` + modulePath + `/internal/health"
		type Status = health.Report
		type Size = health.Size`
	for name, test := range map[string]struct{ from, to, want string }{
		"move only":           {},
		"added field":         {"Size Size", "Size, Limit Size", ""},
		"removed field":       {"; Size Size", "", "Status.Size: removed"},
		"retyped field":       {"State string", "State int", "Status.State: changed"},
		"renamed JSON field":  {"state", "phase", "Status.State: JSON name changed"},
		"removed method":      {"Err()", "err()", "Status.Err: removed"},
		"retyped method":      {"Err()", "Err(int)", "Status.Err: changed"},
		"incomparable":        {"lines int", "lines []int", "Size: old is comparable"},
		"removed alias":       {"type Size = health.Size", "", "engine.Size: removed"},
		"copy, not alias":     {"Size = health", "Size health", "Status.Size: changed"},
		"removed package":     {"view", "screen", "package view: removed"},
		"package without API": {"bench", "speed", ""},
		"another parameter":   {"engine.Status", "engine.Size", "view.Print: changed"},
	} {
		t.Run(name, func(t *testing.T) {
			found := incompatibleChanges(then, loadEditedAPI(t, files, strings.NewReplacer(test.from, test.to)))
			if test.want == "" {
				require.Empty(t, found)
			}
			require.Contains(t, strings.Join(found, "\n"), test.want)
		})
	}
}
