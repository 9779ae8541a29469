package archtest

import (
	"go/ast"
	"go/constant"
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
)

// What an adoption accepts, and what a step of package states accepts by itself, speaks of commits
// that may be lost or of which store is the right one. Nobody accepts that by its kind.
func TestWhatMayLoseCommitsIsAcceptedByRecord(t *testing.T) {
	accepting := map[string]string{"internal/engine/adopt": "addHold", "internal/status/states": "withAcceptedHold"}
	var codes []string
	for _, p := range packages(t) {
		for _, file := range p.files {
			ast.Inspect(file, func(n ast.Node) bool {
				call, is := n.(*ast.CallExpr)
				if !is {
					return true
				}
				method, is := call.Fun.(*ast.SelectorExpr)
				if !is || method.Sel.Name != accepting[p.name] {
					return true
				}
				code := p.info.Types[call.Args[0]].Value
				if code == nil {
					t.Errorf("%s names its hold by no constant", p.at(call.Pos()))
					return true
				}
				codes = append(codes, constant.StringVal(code))
				if !hold.ByRecord(constant.StringVal(code)) {
					t.Errorf("%s: %s can be accepted by kind", p.at(call.Pos()), code)
				}
				return true
			})
		}
	}
	for _, known := range []string{hold.LedElsewhere, hold.Unsealed, hold.CommitsLost, hold.RetiredWritten} {
		if !slices.Contains(codes, known) {
			t.Errorf("no call names %s: this test looks at the wrong ones", known)
		}
	}
}
