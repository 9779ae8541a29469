package archtest

import (
	"bytes"
	"go/ast"
	"go/types"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Otherwise a plain go test runs them, and may exceed its time limit.
func TestEveryPackageWithSlowTestsLeavesThemOutByDefault(t *testing.T) {
	callsMain := map[string]bool{"internal/test/fixture": true, "internal/test/e2e": true} // each calls its own Main
	slowTests := map[string]string{}                                                       // one for each folder
	for _, s := range tree(t) {
		if !s.isTest() {
			continue
		}
		dir := filepath.Dir(s.path)
		ast.Inspect(s.file, func(node ast.Node) bool {
			switch node := node.(type) {
			case *ast.FuncDecl:
				if strings.HasSuffix(node.Name.Name, "_Slow") {
					slowTests[dir] = node.Name.Name
				}
			case *ast.SelectorExpr:
				if name := types.ExprString(node); name == "fixture.Main" || name == "pgtest.Main" || name == "e2e.Main" {
					callsMain[dir] = true
				}
			}
			return true
		})
	}

	require.NotEmpty(t, slowTests, "no slow test was found")
	for dir, test := range slowTests {
		assert.True(t, callsMain[dir], "%s has %s, and needs a TestMain that calls fixture.Main", dir, test)
	}
}

func isTestFunction(f *ast.FuncDecl) bool {
	params := f.Type.Params.List
	return strings.HasPrefix(f.Name.Name, "Test") && len(params) == 1 && types.ExprString(params[0].Type) == "*testing.T"
}

// go test does not find a test in an ordinary file.
func TestEveryInProcessCrashTestIsCalled(t *testing.T) {
	var declared, called []string
	for _, s := range tree(t) {
		for _, decl := range s.file.Decls {
			f, is := decl.(*ast.FuncDecl)
			switch {
			case !is || !isTestFunction(f):
			case !s.isTest() && matches(filepath.Dir(s.path), suites):
				declared = append(declared, f.Name.Name)
			case bytes.Contains(s.text, []byte("crashtest."+f.Name.Name+"(t)")):
				called = append(called, f.Name.Name)
			}
		}
	}
	require.NotEmpty(t, declared)
	assert.ElementsMatch(t, declared, called)
}
