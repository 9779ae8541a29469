package archtest

import (
	"go/ast"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
	"testing"
)

// What keeps the flow a table that is read in one sitting.
const (
	// Kinds of stores are compared where a kind is the subject; the line knows their traits.
	mayCompareKinds = "side store store/... hold fence export rehearsal cmd/... authority internal/... witness evidence parity coordination legacy canary canary/arms soak manifest bootstrap writer demo answer"
	// A next line is decided in one place; elsewhere a way is only the execution of its own preview.
	mayMakeWays = "position"
)

func TestTheLineKnowsNoKinds(t *testing.T) {
	for _, p := range packages(t) {
		if matches(p.name, mayCompareKinds) {
			continue
		}
		for _, file := range p.files {
			ast.Inspect(file, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.BinaryExpr:
					if (n.Op == token.EQL || n.Op == token.NEQ) && (p.isKind(n.X) || p.isKind(n.Y)) {
						t.Errorf("%s compares kinds of stores: ask for a trait", p.at(n.Pos()))
					}
				case *ast.CaseClause:
					for _, e := range n.List {
						if p.isKind(e) {
							t.Errorf("%s compares kinds of stores: ask for a trait", p.at(e.Pos()))
						}
					}
				}
				return true
			})
		}
	}
}

// isKind reports whether an expression is one of the constants authority.Kind...
func (p *pkg) isKind(e ast.Expr) bool {
	selector, ok := e.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	constant, ok := p.info.Uses[selector.Sel].(*types.Const)
	return ok && strings.HasSuffix(constant.Type().String(), "/authority.Kind")
}

func TestNextLinesAreDecidedInOnePlace(t *testing.T) {
	for _, p := range packages(t) {
		if matches(p.name, mayMakeWays) {
			continue
		}
		for _, file := range p.files {
			ast.Inspect(file, func(n ast.Node) bool {
				literal, ok := n.(*ast.CompositeLit)
				if !ok || !strings.HasSuffix(types.TypeString(p.info.Types[literal].Type, nil), "/position.Way") {
					return true
				}
				if p.name+"/"+filepath.Base(p.fset.Position(literal.Pos()).Filename) != "cutover/command_without_steps.go" {
					t.Errorf("%s words a next line: package position does", p.at(literal.Pos()))
				}
				return true
			})
		}
	}
}
