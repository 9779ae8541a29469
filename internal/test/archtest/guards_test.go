package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// switches are the functions that write a selector, lift a fence or set a store aside, and the helpers that do so for
// their callers. A name without a dot stands for that method of any type.
var switches = strings.Fields(`
	fence.Select fence.Restore fence.Freeze
	(fence.ColdImport).Lift (internal/goal/storeops.Endpoint).Unfence LiftFence ReleaseCandidate
	(internal/goal/storeops.Endpoint).Retire SetAside internal/status/reconcile.Move
	internal/engine/transfer.storeFiles
	undoSteps unfreezeOldStore restoreSourceSelector setNewStoreAside liftLeftoverFence liftFenceFromAuthority
	republishSelector unfreezeWithoutManifest switchAuthority writeSelectorAndWriterFence`)

// implementSwitches are the packages that carry those calls out, and decide nothing.
const implementSwitches = "fence internal/goal/storeops internal/goal/stores" + drivers + testSupport

func TestEverySwitchOfStoresHasAGuard(t *testing.T) {
	requireEachMatches(t, implementSwitches)
	unguarded := map[string]string{}
	declared := map[string]bool{}
	for _, p := range packages(t) {
		for _, file := range p.files {
			for _, decl := range file.Decls {
				declared[nameDeclaration(file, decl)] = true
			}
			if matches(p.name, implementSwitches) {
				continue
			}
			for function, at := range findSwitches(file, p.info) {
				unguarded[function] = p.at(at)
			}
		}
	}
	for _, g := range guards {
		assert.True(t, g.guard == "" || declared[g.guard], "the guard %s is gone", g.guard)
		for function := range strings.FieldsSeq(g.functions) {
			assert.NotEmpty(t, unguarded[function], "%s no longer switches stores, or is listed twice", function)
			delete(unguarded, function)
		}
	}
	for _, function := range slices.Sorted(maps.Keys(unguarded)) {
		t.Errorf("%s: %s switches stores: list it in guards, with its guard", unguarded[function], function)
	}
}

func TestRuleOnSwitchesSeesOffences(t *testing.T) {
	const text = `package fence
type server interface{ LiftFence() }
func Select() {}
var table = []func(){Select}
func direct() { Select() }
func method(s server) { defer s.LiftFence() }
func harmless() { direct() }`
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "bad.go", text, 0)
	require.NoError(t, err)
	info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
	_, err = new(types.Config).Check(module+"/fence", fset, []*ast.File{file}, info)
	require.NoError(t, err)

	found := slices.Sorted(maps.Keys(findSwitches(file, info)))

	assert.Equal(t, []string{"fence.direct", "fence.method", "fence.table"}, found)
}

// findSwitches returns where a file uses one of the switches, by PACKAGE.DECLARATION.
func findSwitches(file *ast.File, info *types.Info) map[string]token.Pos {
	found := map[string]token.Pos{}
	for _, decl := range file.Decls {
		for n := range ast.Preorder(decl) {
			name, _ := n.(*ast.Ident)
			used, is := info.Uses[name].(*types.Func)
			if !is {
				continue
			}
			fullName := strings.Replace(used.FullName(), module+"/", "", 1)
			if slices.Contains(switches, fullName) || slices.Contains(switches, used.Name()) {
				found[nameDeclaration(file, decl)] = name.Pos()
			}
		}
	}
	return found
}

func nameDeclaration(file *ast.File, decl ast.Decl) string {
	if function, is := decl.(*ast.FuncDecl); is {
		return file.Name.Name + "." + function.Name.Name
	}
	for n := range ast.Preorder(decl) {
		if name, is := n.(*ast.Ident); is {
			return file.Name.Name + "." + name.Name
		}
	}
	return file.Name.Name
}
