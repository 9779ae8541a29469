package archtest

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// go doc shows no fields or methods for an alias or an embedded type, so the comments of such types list them. Each
// indented line is a row with three columns: names, their type, and their meaning.
var memberRow = regexp.MustCompile(`^\t(\S.*?)  +(\S.*?)  +\S`)

func TestListedMembersHaveTheirRealNamesAndTypes(t *testing.T) {
	assert.NotEmpty(t, requireListedMembers(t, "."))
}

func TestRuleOnListedMembersSeesOffences(t *testing.T) {
	scope := newDocScope(t, ".")
	status := scope.Scope().Lookup("Status").Type()
	for row, want := range map[string]string{
		"\tIdle, Busy  bool  text":         "no member Busy",
		"\tHealth.err  error  text":        "no member err",
		"\tNext.Do  Request  text":         "no member Do",
		"\tIdle[i]  bool  text":            "not a slice",
		"\tNext[i].Do  Target  text":       "not Target",
		"\tHealth.Err  func() bool  text":  "not func() bool",
		"\tHealth  health.Health  text":    "undefined: health",
		"\tIdle  nothing has to be done\n": "three columns",
	} {
		_, err := resolveRow(scope, status, row)
		assert.ErrorContains(t, err, want, row)
	}
}

func TestRootShowsTheMembersThatItsExamplesUse(t *testing.T) {
	shown := requireListedMembers(t, ".")
	examples, err := os.ReadFile(root + "/example_test.go")
	require.NoError(t, err)
	page, err := os.ReadFile(root + "/docs/reference/go-api.md")
	require.NoError(t, err)
	_, program, _ := strings.Cut(string(page), "```go\n")
	program, _, _ = strings.Cut(program, "```")

	for place, used := range map[string][]types.Object{
		"example_test.go":          findUsedMembers(t, string(examples)),
		"the program of go-api.md": findUsedMembers(t, program),
		"the text of go-api.md":    findMentionedMembers(t, string(page)),
	} {
		assert.NotEmpty(t, used, place)
		for _, member := range used {
			if member.Pkg().Path() != module && !shown[member] {
				t.Errorf("%s uses %s, which no comment of the root lists", place, member)
			}
		}
	}
}

// findUsedMembers returns the fields and methods of this module's types that a Go file uses.
func findUsedMembers(t *testing.T, text string) (used []types.Object) {
	t.Helper()
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "", text, 0)
	require.NoError(t, err)
	info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
	config := types.Config{Importer: packages(t)[0].importer}
	_, err = config.Check("example", fset, []*ast.File{file}, info)
	require.NoError(t, err)
	for _, object := range info.Uses {
		isOurs := object.Pkg() != nil && strings.HasPrefix(object.Pkg().Path(), module)
		if isOurs && object.Parent() == nil { // members belong to no scope
			used = append(used, object)
		}
	}
	return used
}

// findMentionedMembers returns the members of the root's types that a page names, as in `Request.Accept`.
func findMentionedMembers(t *testing.T, page string) (mentioned []types.Object) {
	t.Helper()
	for _, match := range regexp.MustCompile("`(\\w+)\\.([\\w.]+)`").FindAllStringSubmatch(page, -1) {
		if owner, isType := importPackage(t, ".").Scope().Lookup(match[1]).(*types.TypeName); isType {
			members, _, err := resolveSelector(owner.Type(), match[2])
			require.NoError(t, err)
			mentioned = append(mentioned, members...)
		}
	}
	return mentioned
}

// requireListedMembers checks the lists in the comments of a package's exported types, and returns their members.
func requireListedMembers(t *testing.T, dir string) map[types.Object]bool {
	t.Helper()
	scope := newDocScope(t, dir)
	shown := map[types.Object]bool{}
	for name, comment := range typeComments(t, dir) {
		for row := range strings.Lines(comment) {
			if !strings.HasPrefix(row, "\t") {
				continue
			}
			members, err := resolveRow(scope, scope.Scope().Lookup(name).Type(), row)
			require.NoError(t, err, "the comment of %s in %q", name, dir)
			for _, member := range members {
				shown[member] = true
			}
		}
	}
	return shown
}

// typeComments returns the comments of a package's exported types, by name.
func typeComments(t *testing.T, dir string) map[string]string {
	t.Helper()
	comments := map[string]string{}
	for _, s := range tree(t) {
		if s.isTest() || path.Dir(s.path) != dir {
			continue
		}
		for _, decl := range s.file.Decls {
			group, is := decl.(*ast.GenDecl)
			if !is {
				continue
			}
			for _, spec := range group.Specs {
				if spec, isType := spec.(*ast.TypeSpec); isType && spec.Name.IsExported() {
					comments[spec.Name.Name] = group.Doc.Text() + spec.Doc.Text()
				}
			}
		}
	}
	return comments
}

// resolveRow returns the members that a row names. It fails unless they have the row's type.
func resolveRow(scope *types.Package, owner types.Type, row string) (all []types.Object, _ error) {
	columns := memberRow.FindStringSubmatch(row)
	if columns == nil {
		return nil, fmt.Errorf("%q does not have three columns", row)
	}
	stated, err := types.Eval(token.NewFileSet(), scope, token.NoPos, columns[2])
	if err != nil {
		return nil, err
	}
	for selector := range strings.SplitSeq(columns[1], ", ") {
		members, actual, err := resolveSelector(owner, selector)
		if err != nil {
			return nil, err
		}
		if !types.Identical(actual, stated.Type) {
			return nil, fmt.Errorf("%s is %s, not %s", selector, actual, columns[2])
		}
		all = append(all, members...)
	}
	return all, nil
}

// resolveSelector returns the members in a selector such as Next[i].Do, and its type.
func resolveSelector(of types.Type, selector string) (members []types.Object, _ types.Type, _ error) {
	for part := range strings.SplitSeq(selector, ".") {
		name, isIndexed := strings.CutSuffix(part, "[i]")
		member, _, _ := types.LookupFieldOrMethod(of, true, nil, name)
		if member == nil {
			return nil, nil, fmt.Errorf("%s has no member %s", of, name)
		}
		members = append(members, member)
		of = member.Type()
		if isIndexed {
			slice, isSlice := of.Underlying().(*types.Slice)
			if !isSlice {
				return nil, nil, fmt.Errorf("%s is not a slice", name)
			}
			of = slice.Elem()
		}
	}
	return members, of, nil
}

// newDocScope returns what a package's lists may name: its own declarations, and the public packages that it imports.
func newDocScope(t *testing.T, dir string) *types.Package {
	t.Helper()
	scope := types.NewPackage("doc", "doc")
	own := importPackage(t, dir)
	for _, name := range own.Scope().Names() {
		if token.IsExported(name) {
			scope.Scope().Insert(own.Scope().Lookup(name))
		}
	}
	all := packages(t)
	p := all[slices.IndexFunc(all, func(p *pkg) bool { return p.name == dir })]
	for _, importPath := range p.imports {
		if !strings.Contains(importPath, "/internal/") {
			imported, err := p.importer.Import(importPath)
			require.NoError(t, err)
			scope.Scope().Insert(types.NewPkgName(token.NoPos, scope, imported.Name(), imported))
		}
	}
	return scope
}

func importPackage(t *testing.T, dir string) *types.Package {
	t.Helper()
	imported, err := packages(t)[0].importer.Import(path.Join(module, dir))
	require.NoError(t, err)
	return imported
}

func exportedAliases(p *types.Package) (aliases []*types.Alias) {
	for _, name := range p.Scope().Names() {
		object := p.Scope().Lookup(name)
		if alias, isAlias := object.Type().(*types.Alias); isAlias && alias.Obj() == object && object.Exported() {
			aliases = append(aliases, alias)
		}
	}
	return aliases
}

// isImportable reports whether another module can import the package that a file in dir belongs to.
func isImportable(dir string, file *ast.File) bool {
	return file.Name.Name != "main" && !slices.Contains(strings.Split(dir, "/"), "internal")
}
