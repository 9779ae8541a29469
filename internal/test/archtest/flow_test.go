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

// What keeps the flow a table that is read in one sitting.
const (
	// These know a store's traits. Other packages compare kinds of stores, where a kind is the subject.
	mayNotCompareKinds = `. internal/engine/cutover internal/engine/adopt internal/engine/prune internal/engine/follow
		internal/engine/grants internal/engine/headchange internal/engine/storecopy internal/status/health
		internal/status/observe internal/status/preflight internal/status/statefile internal/status/states`
	// A next line is decided in one place, except for stepsMadeElsewhere.
	mayMakeSteps = "internal/status/states"
	nextStep     = module + "/" + mayMakeSteps + ".NextStep"
)

func TestTheLineKnowsNoKinds(t *testing.T) {
	requireEachMatches(t, mayNotCompareKinds)
	for _, p := range packages(t) {
		if !matches(p.name, mayNotCompareKinds) {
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

// stepsMadeElsewhere names the functions that may build a next step, each with the reason why package states cannot.
var stepsMadeElsewhere = map[string]string{
	"migrate.refuseTargetServer":        "only the API compares two databases",
	"cutover.adviseAfterRefusedLogin":   "the steps depend on a server's answer to this login",
	"adopt.adviseFollowing":             "the step names a replacement server, which only adopt examines",
	"adopt.noCopyLeftError":             "the steps depend on the copies that adopt has searched for",
	"cutover.buildPreviewResult":        "the step executes its own preview",
	"cutover.installValidationCommands": "the step repeats its own preview, and accepts each offer",
	"health.choicesForReturnedServer":   "a server that was given up is no part of the Goal's state",
	"transfer.Resume":                   "a restore or hand-over has its own sequencer",
	"transfer.adoptServerCommand":       "the step names the server of a Goal that is being restored",
	"transfer.adviseOtherBackups":       "the steps name other backup files",
	"transfer.checkRestoreWithLoopX":    "a server that was given up is no part of the Goal's state",
	"transfer.explainNothingMissing":    "the steps depend on the backup's content",
}

func TestNextLinesAreDecidedInOnePlace(t *testing.T) {
	unused := maps.Clone(stepsMadeElsewhere)
	for _, p := range packages(t) {
		if matches(p.name, mayMakeSteps) {
			continue
		}
		for _, file := range p.files {
			for function, at := range findStepLiterals(file, p.info) {
				delete(unused, function)
				if stepsMadeElsewhere[function] == "" {
					t.Errorf("%s: %s builds a next step: package states does", p.at(at), function)
				}
			}
		}
	}
	assert.Empty(t, unused, "these exceptions are no longer needed")
}

func TestRuleOnNextStepsSeesOffences(t *testing.T) {
	const text = `package states
type NextStep struct{}
type Alias = NextStep
var global = NextStep{}
func direct() NextStep { return NextStep{} }
func aliased() Alias { return Alias{} }
func elided() []Alias { return []Alias{{}} }
func passedOn(w NextStep) []NextStep { return []NextStep{w} }`
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "bad.go", text, 0)
	require.NoError(t, err)
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	_, err = new(types.Config).Check(module+"/internal/status/states", fset, []*ast.File{file}, info)
	require.NoError(t, err)

	found := slices.Sorted(maps.Keys(findStepLiterals(file, info)))

	assert.Equal(t, []string{"states", "states.aliased", "states.direct", "states.elided"}, found)
}

// findStepLiterals returns where a file builds a NextStep, by PACKAGE.FUNCTION, or by PACKAGE outside functions.
func findStepLiterals(file *ast.File, info *types.Info) map[string]token.Pos {
	found := map[string]token.Pos{}
	for _, decl := range file.Decls {
		name := file.Name.Name
		if function, is := decl.(*ast.FuncDecl); is {
			name += "." + function.Name.Name
		}
		for n := range ast.Preorder(decl) {
			literal, is := n.(*ast.CompositeLit)
			if is && types.TypeString(types.Unalias(info.Types[literal].Type), nil) == nextStep {
				found[name] = literal.Pos()
			}
		}
	}
	return found
}
