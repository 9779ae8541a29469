//go:build compat

package compat

import (
	"go/token"
	"go/types"
	"reflect"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
	"golang.org/x/tools/go/types/typeutil"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/typecheck"
)

const modulePath = "github.com/loopx-project/loopx-migrate"

// publicAPI loads the packages of a source tree that other modules can import.
func publicAPI(t *testing.T, tree string) *apidiff.Module {
	t.Helper()
	loaded, err := typecheck.Load(packages.Config{Dir: tree}, "./...")
	if err != nil {
		t.Fatalf("%s does not load: %v", tree, err)
	}
	module := &apidiff.Module{Path: modulePath}
	for _, p := range loaded {
		if p.Name != "main" && isPublic(p.PkgPath) {
			module.Packages = append(module.Packages, p.Types)
		}
	}
	return module
}

// incompatibleChanges lists the incompatible changes. It adds JSON names, which apidiff ignores.
func incompatibleChanges(then, now *apidiff.Module) (found []string) {
	then = &apidiff.Module{Path: then.Path, Packages: slices.DeleteFunc(slices.Clone(then.Packages), exportsNothing)}
	defer useReleasedTypeNames(then, now)()
	for _, change := range slices.Concat(apidiff.ModuleChanges(then, now).Changes, internalTypeChanges(then, now)) {
		if !change.Compatible && !isInternalMove(change.Message) {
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

func exportsNothing(p *types.Package) bool {
	return !slices.ContainsFunc(p.Scope().Names(), token.IsExported)
}

func jsonNames(module *apidiff.Module) map[string]string {
	names := map[string]string{}
	addFields := func(owner string, object types.Object) {
		s, ok := object.Type().Underlying().(*types.Struct)
		for i := 0; ok && i < s.NumFields(); i++ {
			field := owner + "." + s.Field(i).Name()
			names[field], _, _ = strings.Cut(reflect.StructTag(s.Tag(i)).Get("json"), ",")
		}
	}
	for _, p := range module.Packages {
		for _, name := range p.Scope().Names() {
			addFields(strings.TrimPrefix(p.Path(), modulePath+"/")+"."+name, p.Scope().Lookup(name))
		}
	}
	for name, object := range exposedInternalTypes(module) {
		addFields("internal/"+name, object)
	}
	return names
}

// releasedBreaks cannot be undone, because later releases have the new signatures. docs/upgrade.md lists them.
var releasedBreaks = map[string]string{
	"cdcd3163": "loopx.(*Session).StartRuntime: changed from func(context.Context) to func(context.Context, Program)",
	"d93e460b": "loopx.(*Session).ShareImports: changed from func() to func(...string)",
}

func TestGoAPIRemains(t *testing.T) {
	t.Parallel()
	now := publicAPI(t, fixture.Root(t))
	for _, commit := range released.Commits[1:] {
		for _, change := range incompatibleChanges(releasedAPI(t, commit, now), now) {
			if change != releasedBreaks[commit] {
				t.Errorf("since %s: %s", commit, change)
			}
		}
	}
	// Every name of the first release exists, or the manual gives its replacement.
	first, page := released.Commits[0], read(t, fixture.Root(t)+"/docs/upgrade.md")
	current := exportedNames(now)
	for _, name := range exportedNames(releasedAPI(t, first, now)) {
		if !slices.Contains(current, name) && !strings.Contains(page, "`"+name+"`") {
			t.Errorf("%s has %s, which is gone and not in docs/upgrade.md", first, name)
		}
	}
}

// exportedNames lists top-level names, fields and methods.
func exportedNames(module *apidiff.Module) (names []string) {
	for _, p := range module.Packages {
		for _, name := range p.Scope().Names() {
			object := p.Scope().Lookup(name)
			if !object.Exported() {
				continue
			}
			names = append(names, p.Name()+"."+name)
			if _, isType := object.(*types.TypeName); !isType {
				continue
			}
			for _, member := range members(object.Type()) {
				if member.Exported() {
					names = append(names, p.Name()+"."+name+"."+member.Name())
				}
			}
		}
	}
	return names
}

func members(of types.Type) (all []types.Object) {
	for _, method := range typeutil.IntuitiveMethodSet(of, nil) {
		all = append(all, method.Obj())
	}
	if s, ok := of.Underlying().(*types.Struct); ok {
		for field := range s.Fields() {
			if all = append(all, field); field.Embedded() {
				all = append(all, members(field.Type())...)
			}
		}
	}
	return all
}
