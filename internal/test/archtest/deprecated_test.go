package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// staticcheck reports a deprecated name only outside the package that declares it.
func TestPackagesAvoidTheirDeprecatedNames(t *testing.T) {
	var found []string
	for _, p := range packages(t) {
		found = append(found, p.findDeprecatedUses()...)
	}
	// An embedded field is named after its type, and a released field keeps its name.
	assert.Equal(t, []string{"side/verify_live.go: Proof"}, found, "use the names that deprecated.go forwards to")
}

func TestRuleOnDeprecatedNamesSeesOffences(t *testing.T) {
	p := &pkg{name: "p", fset: token.NewFileSet()}
	for name, text := range map[string]string{
		"deprecated.go": "package p; type Old = New; func (o Old) Close() { o.Fence() }",
		"good.go":       "package p; type New struct{ Old int }; func (n New) Fence() { _ = n.Old }",
		"bad.go":        "package p; func use(o Old) { o.Close() }",
	} {
		file, err := parser.ParseFile(p.fset, name, text, 0)
		require.NoError(t, err)
		p.files = append(p.files, file)
	}
	p.check(module+"/p", nil)

	assert.Equal(t, []string{"p/bad.go: Old", "p/bad.go: Close"}, p.findDeprecatedUses())
}

// findDeprecatedUses lists the names of a package's deprecated.go that its other files use.
func (p *pkg) findDeprecatedUses() (found []string) {
	fileOf := func(at token.Pos) string { return filepath.Base(p.fset.Position(at).Filename) }
	for _, file := range p.files {
		if fileOf(file.Pos()) == "deprecated.go" {
			continue
		}
		for n := range ast.Preorder(file) {
			name, _ := n.(*ast.Ident)
			used := p.info.Uses[name]
			isOwn := used != nil && used.Pkg() != nil && relative(used.Pkg().Path()) == p.name
			if isOwn && fileOf(used.Pos()) == "deprecated.go" {
				found = append(found, p.name+"/"+fileOf(file.Pos())+": "+name.Name)
			}
		}
	}
	return found
}
