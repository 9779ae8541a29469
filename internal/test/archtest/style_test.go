package archtest

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// source is one Go file of the tree, whatever its build tags.
type source struct {
	path string
	text []byte
	fset *token.FileSet
	file *ast.File
}

func (s source) isTest() bool { return strings.HasSuffix(s.path, "_test.go") }

func (s source) at(n ast.Node) string {
	return fmt.Sprintf("%s:%d", s.path, s.fset.Position(n.Pos()).Line)
}

func tree(t *testing.T) []source {
	t.Helper()
	all, err := parseTree()
	require.NoError(t, err)
	return all
}

var parseTree = sync.OnceValues(func() ([]source, error) {
	var all []source
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (d.Name() == "testdata" || strings.HasPrefix(d.Name(), ".") && path != root) {
			return filepath.SkipDir
		}
		if d.IsDir() || !strings.HasSuffix(path, ".go") {
			return nil
		}
		s := source{path: strings.TrimPrefix(path, root+"/"), fset: token.NewFileSet()}
		if s.text, err = os.ReadFile(path); err != nil {
			return err
		}
		if s.file, err = parser.ParseFile(s.fset, path, s.text, parser.ParseComments|parser.SkipObjectResolution); err == nil && !ast.IsGenerated(s.file) {
			all = append(all, s)
		}
		return err
	})
	return all, err
})

func TestSourceIsFormatted(t *testing.T) {
	for _, s := range tree(t) {
		want, err := format.Source(s.text)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(want, s.text) {
			t.Errorf("%s is not as gofmt would have it", s.path)
		}
	}
}

// cutSentence matches a string that continues on the next line, except after a full stop.
var cutSentence = regexp.MustCompile(`.*[^.] " ?\+\n\s*"`)

// People search the source for the sentence that they have read.
func TestEngineMessagesStayInOnePiece(t *testing.T) {
	const engine = stages + `manifest rehearsal internal/engine/cutover internal/engine/grants internal/engine/headchange
		internal/engine/storecopy internal/status/health internal/status/observe internal/status/preflight
		internal/status/statefile`
	requireEachMatches(t, engine)
	for _, s := range tree(t) {
		if s.isTest() || !matches(filepath.Dir(s.path), engine) {
			continue
		}
		for _, cut := range cutSentence.FindAll(s.text, -1) {
			t.Errorf("%s cuts a sentence in two; its line may be long instead:\n%s", s.path, cut)
		}
	}
}

func TestExportedNamesAreDocumented(t *testing.T) {
	documented := map[string]bool{}
	for _, s := range tree(t) {
		dir := filepath.Dir(s.path)
		if s.isTest() || s.file.Name.Name == "main" && dir == "." {
			continue
		}
		documented[dir] = documented[dir] || s.file.Doc != nil
		for _, decl := range s.file.Decls {
			for _, name := range undocumented(decl) {
				t.Errorf("%s: %s has no comment", s.at(decl), name)
			}
		}
	}
	for dir, ok := range documented {
		if !ok {
			t.Errorf("package %s has no comment", dir)
		}
	}
}

func TestEachPackageHasOneCommentThatNamesIt(t *testing.T) {
	commented := map[string]string{}
	for _, s := range tree(t) {
		if s.isTest() || s.file.Doc == nil {
			continue // TestExportedNamesAreDocumented reports a package without a comment
		}
		dir := filepath.Dir(s.path)
		if other := commented[dir]; other != "" {
			t.Errorf("%s and %s both have a package comment", other, s.path)
		}
		commented[dir] = s.path
		if name := s.file.Name.Name; name != "main" && !strings.HasPrefix(s.file.Doc.Text(), "Package "+name+" ") {
			t.Errorf("%s: the first sentence must name the package and say its job", s.path)
		}
	}
}

// undocumented lists exported names without a comment. One comment may serve a
// group of constants or variables.
func undocumented(decl ast.Decl) []string {
	switch d := decl.(type) {
	case *ast.FuncDecl:
		if d.Doc == nil && d.Name.IsExported() && reachable(d) && !wellKnown(d) && !isTestFunction(d) {
			return []string{d.Name.Name}
		}
	case *ast.GenDecl:
		if d.Doc != nil || d.Tok == token.IMPORT {
			return nil
		}
		var names []string
		for _, spec := range d.Specs {
			names = append(names, undocumentedSpec(spec)...)
		}
		return names
	}
	return nil
}

func undocumentedSpec(spec ast.Spec) []string {
	var names []string
	switch s := spec.(type) {
	case *ast.TypeSpec:
		if s.Doc == nil && s.Comment == nil && s.Name.IsExported() {
			names = append(names, s.Name.Name)
		}
	case *ast.ValueSpec:
		for _, name := range s.Names {
			if s.Doc == nil && s.Comment == nil && name.IsExported() {
				names = append(names, name.Name)
			}
		}
	}
	return names
}

// reachable reports whether a function is no method of an unexported type, which
// nobody outside can name.
func reachable(f *ast.FuncDecl) bool {
	if f.Recv == nil {
		return true
	}
	receiver := f.Recv.List[0].Type
	if star, ok := receiver.(*ast.StarExpr); ok {
		receiver = star.X
	}
	if index, ok := receiver.(*ast.IndexExpr); ok {
		receiver = index.X
	}
	name, ok := receiver.(*ast.Ident)
	return !ok || name.IsExported()
}

func wellKnown(f *ast.FuncDecl) bool {
	return f.Recv != nil && slices.Contains(strings.Fields(docException), f.Name.Name)
}
