package archtest

import (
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
	callsMain := map[string]bool{"internal/test/fixture": true} // it calls its own Main
	slowTests := map[string]string{}                            // one for each folder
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
				if name := types.ExprString(node); name == "fixture.Main" || name == "pgtest.Main" {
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
