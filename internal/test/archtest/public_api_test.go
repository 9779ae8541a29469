package archtest

import (
	"go/types"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// publicPackages are those that other modules are meant to import.
const publicPackages = ". authority bootstrap demo export fence manifest parity rehearsal"

func TestOnlyTheAPICanBeImported(t *testing.T) {
	var importable []string
	for _, p := range packages(t) {
		if len(p.files) > 0 && isImportable(p.name, p.files[0]) {
			importable = append(importable, p.name)
		}
	}
	const embedded = "testdata/fixtures" // go:embed reaches no file outside its package's folder
	assert.ElementsMatch(t, append(strings.Fields(publicPackages), embedded), importable)
}

func TestTheRootsIndexFitsOnAScreen(t *testing.T) {
	index := exec.Command("go", "doc", "-short", ".")
	index.Dir = root
	out, err := index.Output()
	require.NoError(t, err)
	assert.Contains(t, string(out), "func Open(")
	assert.Less(t, strings.Count(string(out), "\n"), 50, "%s", out)
}

// The members of an aliased internal type count only for the types that every caller handles. Others, such as Flow, are
// handles: a program passes them on, and uses the members that their comments list.
const aliasesWithPublicMembers = "Request Target Plan Result Status Error"

func TestPublicSignaturesNameOnlyTypesThatCallersCanWrite(t *testing.T) {
	writable := map[*types.TypeName]bool{}
	for dir := range strings.FieldsSeq(publicPackages) {
		for _, alias := range exportedAliases(importPackage(t, dir)) {
			if named, isNamed := types.Unalias(alias).(*types.Named); isNamed {
				writable[named.Obj()] = true
			}
		}
	}
	require.NotEmpty(t, writable)
	offences := map[string]bool{}
	for dir := range strings.FieldsSeq(publicPackages) {
		scope := importPackage(t, dir).Scope()
		for _, name := range scope.Names() {
			for _, member := range listPublicMembers(scope.Lookup(name)) {
				for _, used := range listNamedTypes(member.Type()) {
					if !writable[used] && !canBeNamedOutside(used) {
						offences[dir+"."+name+": "+member.Name()+" names "+used.Type().String()] = true
					}
				}
			}
		}
	}
	assert.Empty(t, slices.Sorted(maps.Keys(offences)))
}

func canBeNamedOutside(name *types.TypeName) bool {
	return name.Pkg() == nil || name.Exported() && !strings.Contains(name.Pkg().Path(), "/internal/")
}

// listPublicMembers returns an exported function, variable or constant, or the exported fields and methods of a type.
func listPublicMembers(object types.Object) (members []types.Object) {
	name, isType := object.(*types.TypeName)
	switch {
	case !object.Exported(), isType && name.IsAlias() && !matches(name.Name(), aliasesWithPublicMembers):
		return nil
	case !isType:
		return []types.Object{object}
	}
	members = listFields(name.Type())
	for _, receiver := range []types.Type{name.Type(), types.NewPointer(name.Type())} {
		for method := range types.NewMethodSet(receiver).Methods() {
			members = append(members, method.Obj())
		}
	}
	if signature, isFunction := name.Type().Underlying().(*types.Signature); isFunction {
		members = append(members, types.NewFunc(name.Pos(), name.Pkg(), name.Name(), signature))
	}
	return slices.DeleteFunc(members, func(member types.Object) bool { return !member.Exported() })
}

// listFields returns a struct's fields, with those of embedded structs in their place.
func listFields(of types.Type) (fields []types.Object) {
	record, isStruct := of.Underlying().(*types.Struct)
	if !isStruct {
		return nil
	}
	for field := range record.Fields() {
		if promoted := listFields(field.Type()); field.Embedded() && promoted != nil {
			fields = append(fields, promoted...)
		} else {
			fields = append(fields, field)
		}
	}
	return fields
}

// listNamedTypes returns the names that are needed to write a type.
func listNamedTypes(of types.Type) (names []*types.TypeName) {
	switch of := types.Unalias(of).(type) {
	case *types.Named:
		names = append(names, of.Obj())
		for argument := range of.TypeArgs().Types() {
			names = append(names, listNamedTypes(argument)...)
		}
	case *types.Map:
		return append(listNamedTypes(of.Key()), listNamedTypes(of.Elem())...)
	case interface{ Elem() types.Type }:
		return listNamedTypes(of.Elem())
	case *types.Signature:
		for _, v := range slices.Concat(slices.Collect(of.Params().Variables()), slices.Collect(of.Results().Variables())) {
			names = append(names, listNamedTypes(v.Type())...)
		}
	case *types.Struct:
		for field := range of.Fields() {
			names = append(names, listNamedTypes(field.Type())...)
		}
	}
	return names
}
