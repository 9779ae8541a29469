package archtest

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/types"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// raisingPlace is a place in the source that builds a refusal with a constant reason code.
type raisingPlace struct {
	at, function string
	hasRemedy    bool
}

// stepsInPlaceOfRemedy names the functions whose callers answer an explain-only code with a next step.
var stepsInPlaceOfRemedy = []string{"compareUnlessRetired"}

func listRaisingPlaces(t *testing.T) map[string][]raisingPlace {
	places := map[string][]raisingPlace{}
	for _, p := range packages(t) {
		if matches(p.name, "internal/fleet/... cmd/loopx-fleet") { // its screens are its own
			continue
		}
		for _, file := range p.files {
			for _, decl := range file.Decls {
				if function, is := decl.(*ast.FuncDecl); is {
					p.addRaisingPlaces(places, function)
				}
			}
		}
	}
	return places
}

func (p *pkg) addRaisingPlaces(places map[string][]raisingPlace, function *ast.FuncDecl) {
	withRemedy := map[ast.Node]bool{}
	assignsRemedy := false
	for n := range ast.Preorder(function) {
		if selector, is := n.(*ast.SelectorExpr); is && selector.Sel.Name == "WithRemedy" {
			withRemedy[selector.X] = true
		}
		if assignment, is := n.(*ast.AssignStmt); is && lastName(assignment.Lhs[0]) == "Remedy" {
			assignsRemedy = true
		}
	}
	for n := range ast.Preorder(function) {
		names, values := p.listRefusalFields(n)
		i := slices.IndexFunc(names, codeHolder.MatchString)
		if i < 0 || p.info.Types[values[i]].Value == nil || p.exitAmong(values) == int(failure.KindUsage) {
			continue
		}
		code := constant.StringVal(p.info.Types[values[i]].Value)
		hasRemedy := withRemedy[n] || assignsRemedy || slices.Contains(names, "Remedy")
		places[code] = append(places[code], raisingPlace{p.at(n.Pos()), function.Name.Name, hasRemedy})
	}
}

// listRefusalFields returns the fields of a literal refusal, or the arguments of a call that returns one.
func (p *pkg) listRefusalFields(n ast.Node) (names []string, values []ast.Expr) {
	const refusal = module + "/internal/failure.Refusal"
	switch n := n.(type) {
	case *ast.CompositeLit:
		if types.TypeString(types.Unalias(p.info.Types[n].Type), nil) == refusal {
			return p.fields(n)
		}
	case *ast.CallExpr:
		called, is := p.info.Types[n.Fun].Type.(*types.Signature)
		if is && called.Results().Len() == 1 && called.Results().At(0).Type().String() == "*"+refusal {
			for i := range min(len(n.Args), called.Params().Len()) {
				names = append(names, called.Params().At(i).Name())
			}
			return names, n.Args
		}
	}
	return nil, nil
}

func TestEachPlaceOfAnExplainOnlyCodeHasItsOwnRemedy(t *testing.T) {
	places := listRaisingPlaces(t)
	codes := reason.Select(func(e reason.Entry) bool { return e.ExplainOnly })
	require.NotEmpty(t, codes)
	for _, code := range codes {
		assert.NotEmpty(t, places[code], "no place raises %s", code)
		for _, place := range places[code] {
			if !place.hasRemedy && !slices.Contains(stepsInPlaceOfRemedy, place.function) {
				t.Errorf("%s: %s needs WithRemedy, since screens omit its remedy in the catalogue", place.at, code)
			}
		}
	}
}

// A remedy is written for the first place that raises its code. Whoever adds a place has to decide whether it still fits.
func TestSharedRemediesWereReadWithEachPlace(t *testing.T) {
	const path = "testdata/shared_remedies.txt"
	places := listRaisingPlaces(t)
	var found strings.Builder
	for _, code := range slices.Sorted(maps.Keys(places)) {
		inheriting := slices.DeleteFunc(slices.Clone(places[code]), func(place raisingPlace) bool { return place.hasRemedy })
		if len(places[code]) > 1 && len(inheriting) > 0 && !reason.Of(code).ExplainOnly {
			fmt.Fprintln(&found, code, len(inheriting))
		}
	}
	declared, err := os.ReadFile(path)
	require.NoError(t, err)
	_, counts, _ := strings.Cut(string(declared), "\n\n")
	assert.Equal(t, counts, found.String(), "give the new place its own remedy, or count it in "+path)
}
