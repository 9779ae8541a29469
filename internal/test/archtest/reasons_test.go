package archtest

import (
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

var (
	codeSyntax = regexp.MustCompile(`^[a-z][a-z0-9]*(_[a-z0-9]+)+$|^(timeout|interrupted|unsealed|incident|usage)$`)
	codeHolder = regexp.MustCompile(`^(reason|code|Reason|Code|ReasonCode)$`)
	codeConst  = regexp.MustCompile(`^(Reason|Code)[A-Z]`)
)

// The exported constants of holdPackage are codes.
const holdPackage = "internal/failure/hold"

// codeUse is a place where the source names a reason code. exit is 0 where that place
// does not fix the exit status.
type codeUse struct {
	code, at string
	exit     int
}

// codeUses finds the constants that flow into a parameter, field or variable named
// for a reason or a code, or are compared with one.
func (p *pkg) codeUses() (uses []codeUse) {
	add := func(e ast.Expr, beside []ast.Expr) {
		if v := p.info.Types[e].Value; v != nil && v.Kind() == constant.String && codeSyntax.MatchString(constant.StringVal(v)) {
			uses = append(uses, codeUse{constant.StringVal(v), p.at(e.Pos()), p.exitAmong(beside)})
		}
	}
	named := func(values []ast.Expr, name func(int) string) {
		for i, value := range values {
			if codeHolder.MatchString(name(i)) {
				add(value, values)
			}
		}
	}
	compared := func(holder ast.Expr, values ...ast.Expr) {
		if holder == nil || !codeHolder.MatchString(lastName(holder)) {
			return
		}
		for _, value := range values {
			add(value, nil)
		}
	}
	for _, file := range p.files {
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.CallExpr:
				if lastName(n.Fun) == "append" && lastName(n.Args[0]) == "Findings" {
					add(n.Args[1], nil)
				} else if list, ok := listSearchedBy(n); ok {
					compared(n.Args[1], list.Elts...)
				} else if f, ok := p.info.Types[n.Fun].Type.(*types.Signature); ok {
					named(n.Args, func(i int) string { return f.Params().At(min(i, f.Params().Len()-1)).Name() })
				}
			case *ast.AssignStmt:
				named(n.Rhs, func(i int) string { return lastName(n.Lhs[i]) })
			case *ast.CompositeLit:
				names, values := p.fields(n)
				named(values, func(i int) string { return names[i] })
			case *ast.BinaryExpr:
				if n.Op == token.EQL || n.Op == token.NEQ {
					compared(n.X, n.Y)
					compared(n.Y, n.X)
				}
			case *ast.SwitchStmt:
				for _, clause := range n.Body.List {
					compared(n.Tag, clause.(*ast.CaseClause).List...)
				}
			case *ast.ValueSpec:
				for i, value := range n.Values {
					if codeConst.MatchString(n.Names[i].Name) || p.name == holdPackage && n.Names[i].IsExported() {
						add(value, nil)
					}
				}
			}
			return true
		})
	}
	return uses
}

// listSearchedBy returns the literal in a call such as slices.Contains([]string{...}, code).
func listSearchedBy(call *ast.CallExpr) (*ast.CompositeLit, bool) {
	if types.ExprString(call.Fun) != "slices.Contains" {
		return nil, false
	}
	list, ok := call.Args[0].(*ast.CompositeLit)
	return list, ok
}

// fields lists the fields that a struct literal sets, keyed or not.
func (p *pkg) fields(literal *ast.CompositeLit) (names []string, values []ast.Expr) {
	for i, element := range literal.Elts {
		if pair, ok := element.(*ast.KeyValueExpr); ok {
			names, values = append(names, lastName(pair.Key)), append(values, pair.Value)
		} else if s, ok := p.info.Types[literal].Type.Underlying().(*types.Struct); ok {
			names, values = append(names, s.Field(i).Name()), append(values, element)
		}
	}
	return names, values
}

func (p *pkg) exitAmong(values []ast.Expr) int {
	for _, e := range values {
		if v := p.info.Types[e]; v.Value != nil && v.Type.String() == module+"/internal/failure.Kind" {
			exit, _ := constant.Int64Val(v.Value)
			return int(exit)
		}
	}
	return 0
}

func lastName(e ast.Expr) string {
	name := types.ExprString(e)
	return name[strings.LastIndex(name, ".")+1:]
}

func TestEveryReasonIsInTheCatalogue(t *testing.T) {
	const exempt = "internal/text/reason internal/test/fixture internal/test/fixture/nokvtest internal/test/storetest"
	requireEachMatches(t, exempt, holdPackage)
	seen := map[string]bool{}
	for _, p := range packages(t) {
		if matches(p.name, exempt) {
			continue
		}
		for _, use := range p.codeUses() {
			seen[use.code] = true
			entry, ok := reason.Lookup(use.code)
			if !ok {
				t.Errorf("%s: %s (exit %d) is not in internal/text/reason", use.at, use.code, use.exit)
			} else if use.exit != 0 && !slices.Contains(entry.Exits, use.exit) {
				t.Errorf("%s: %s exits with %d; the catalogue says %v", use.at, use.code, use.exit, entry.Exits)
			}
		}
	}
	// One code for each way in which the source names them.
	for _, code := range []string{"plan_changed", "lock_timeout", "evidence_altered", "text_over_500", "writers_not_stopped"} {
		if !seen[code] {
			t.Errorf("the search for codes missed %s", code)
		}
	}
}

func TestSearchFindsTheCodesThatAreCompared(t *testing.T) {
	const source = `package planted

import "slices"

func judge(r struct{ Reason, Name string }) bool {
	switch r.Reason {
	case "in_a_switch":
	}
	isListed := slices.Contains([]string{"in_a_list"}, r.Reason)
	return isListed || r.Reason == "on_the_right" || "on_the_left" != r.Reason || r.Name == "no_code"
}`
	p := &pkg{name: "planted", fset: token.NewFileSet()}
	file, err := parser.ParseFile(p.fset, "planted.go", source, 0)
	require.NoError(t, err)
	p.files = []*ast.File{file}
	p.check(p.name, packages(t)[0].importer)

	var found []string
	for _, use := range p.codeUses() {
		found = append(found, use.code)
	}

	assert.ElementsMatch(t, []string{"in_a_switch", "in_a_list", "on_the_right", "on_the_left"}, found)
}
