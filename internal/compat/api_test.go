//go:build compat

package compat

import (
	"go/types"
	"reflect"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"

	"github.com/loopx-project/loopx-migrate/internal/compat/released"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
)

const modulePath = "github.com/loopx-project/loopx-migrate"

// publicAPI loads the packages of a source tree that other modules can import.
func publicAPI(t *testing.T, tree string) *apidiff.Module {
	t.Helper()
	loaded, err := packages.Load(&packages.Config{Dir: tree, Mode: packages.NeedName | packages.NeedTypes}, "./...")
	if err != nil || len(loaded) == 0 || packages.PrintErrors(loaded) > 0 {
		t.Fatalf("%s does not load: %v", tree, err)
	}
	module := &apidiff.Module{Path: modulePath}
	for _, p := range loaded {
		if p.Name != "main" && !strings.Contains(p.PkgPath, "/internal/") {
			module.Packages = append(module.Packages, p.Types)
		}
	}
	return module
}

// breaks lists the incompatible changes. It adds JSON names, which apidiff ignores.
func breaks(then, now *apidiff.Module) (found []string) {
	for _, change := range apidiff.ModuleChanges(then, now).Changes {
		if !change.Compatible {
			found = append(found, strings.ReplaceAll(strings.TrimPrefix(change.Message, "./"), modulePath+"/", ""))
		}
	}
	names := jsonNames(now)
	for field, name := range jsonNames(then) {
		if current, kept := names[field]; kept && current != name && name != "" && name != "-" {
			found = append(found, field+": JSON name changed from "+name)
		}
	}
	slices.Sort(found)
	return found
}

func jsonNames(module *apidiff.Module) map[string]string {
	names := map[string]string{}
	for _, p := range module.Packages {
		for _, name := range p.Scope().Names() {
			s, ok := p.Scope().Lookup(name).Type().Underlying().(*types.Struct)
			for i := 0; ok && i < s.NumFields(); i++ {
				field := strings.TrimPrefix(p.Path(), modulePath+"/") + "." + name + "." + s.Field(i).Name()
				names[field], _, _ = strings.Cut(reflect.StructTag(s.Tag(i)).Get("json"), ",")
			}
		}
	}
	return names
}

func TestGoAPIRemains(t *testing.T) {
	t.Parallel()
	now := publicAPI(t, fixture.Root(t))
	for _, commit := range released.Commits[1:] {
		for _, change := range breaks(publicAPI(t, released.Source(t, commit)), now) {
			t.Errorf("since %s: %s", commit, change)
		}
	}
	// Where the first two releases contradict each other, the manual gives the replacement.
	first, page := released.Commits[0], read(t, fixture.Root(t)+"/docs/upgrade.md")
	contradictions := breaks(publicAPI(t, released.Source(t, first)), now)
	if len(contradictions) == 0 {
		t.Error("apidiff finds none of the known contradictions")
	}
	for _, change := range contradictions {
		name, _, _ := strings.Cut(change, ":")
		name, _, _ = strings.Cut(name, ",")
		name = strings.NewReplacer("(*", "", ")", "").Replace(name[strings.LastIndex(name, "/")+1:])
		if !strings.Contains(page, "`"+name+"`") {
			t.Errorf("since %s, and not in docs/upgrade.md: %s", first, change)
		}
	}
}
