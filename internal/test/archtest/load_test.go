package archtest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

const module = "github.com/loopx-project/loopx-migrate"

// suites are tests, although some of their files are ordinary ones, so that the tests of other packages can use them.
const suites = "internal/test/e2e internal/test/crashtest internal/test/rig"

// pkg is a type-checked package of this module, without its tests.
type pkg struct {
	name    string // relative to the module
	imports []string
	fset    *token.FileSet
	files   []*ast.File
	info    *types.Info

	importer types.Importer // shared by all packages, so that the types from it can be compared
}

type listed struct {
	ImportPath, Dir, Export string
	Standard                bool
	GoFiles, Imports        []string
	Module                  *struct{ Path string }
}

// load reads the module once for all tests. It takes the export data that the go
// command keeps in its cache, so nothing is compiled twice. A package that does not
// compile is judged by what can be made out: saying that it does not is the build's
// task.
var load = sync.OnceValues(func() ([]*pkg, error) {
	own, exports, err := list()
	if err != nil {
		return nil, err
	}
	imports := newImporter(exports)
	var all []*pkg
	for _, l := range own {
		p, err := parse(l)
		if err != nil {
			return nil, err
		}
		p.check(l.ImportPath, imports)
		all = append(all, p)
	}
	return all, nil
})

// list returns the packages of this module and where the export data of every
// package is.
func list() ([]listed, map[string]string, error) {
	command := exec.Command("go", "list", "-e", "-export", "-deps", "-json=ImportPath,Dir,Export,Standard,GoFiles,Imports,Module", "./...")
	command.Dir = root
	var complaint bytes.Buffer
	command.Stderr = &complaint
	output, err := command.Output()
	if err != nil {
		return nil, nil, fmt.Errorf("go list: %w\n%s", err, complaint.String())
	}
	export := map[string]string{}
	var own []listed
	for decoder := json.NewDecoder(bytes.NewReader(output)); ; {
		var l listed
		if err := decoder.Decode(&l); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, nil, err
		}
		export[l.ImportPath] = l.Export
		if l.Module != nil && l.Module.Path == module && !matches(relative(l.ImportPath), suites) {
			own = append(own, l)
		}
	}
	return own, export, nil
}

func parse(l listed) (*pkg, error) {
	p := &pkg{name: relative(l.ImportPath), imports: l.Imports, fset: token.NewFileSet()}
	for _, name := range l.GoFiles {
		file, err := parser.ParseFile(p.fset, filepath.Join(l.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		p.files = append(p.files, file)
	}
	return p, nil
}

// newImporter returns an importer that reads each package's export data once.
func newImporter(exports map[string]string) types.Importer {
	open := func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) }
	return importer.ForCompiler(token.NewFileSet(), "gc", open)
}

// check finds out what each name means.
func (p *pkg) check(path string, imports types.Importer) {
	p.importer = imports
	p.info = &types.Info{Uses: map[*ast.Ident]types.Object{}, Types: map[ast.Expr]types.TypeAndValue{}}
	config := types.Config{
		Importer: imports,
		Error:    func(error) {},
	}
	// With an Error function the result is as complete as the source allows.
	_, _ = config.Check(path, p.fset, p.files, p.info)
}

func packages(t *testing.T) []*pkg {
	t.Helper()
	all, err := load()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

const root = "../../.."

func relative(importPath string) string {
	return cmp.Or(strings.TrimPrefix(strings.TrimPrefix(importPath, module), "/"), ".")
}

// at writes a place relative to the module.
func (p *pkg) at(pos token.Pos) string {
	place := p.fset.Position(pos)
	return fmt.Sprintf("%s:%d", filepath.Join(p.name, filepath.Base(place.Filename)), place.Line)
}

// matches reports whether name is covered by one of the space-separated patterns.
func matches(name, patterns string) bool {
	for pattern := range strings.FieldsSeq(patterns) {
		prefix, open := strings.CutSuffix(pattern, "...")
		if name == strings.TrimSuffix(prefix, "/") || open && strings.HasPrefix(name, prefix) {
			return true
		}
	}
	return false
}

// requireEachMatches fails if one of the space-separated patterns covers no package, as happens after a move.
func requireEachMatches(t *testing.T, lists ...string) {
	t.Helper()
	patterns := strings.Fields(strings.Join(lists, " "))
	require.NotEmpty(t, patterns)
	for _, pattern := range patterns {
		isCovered := func(p *pkg) bool { return matches(p.name, pattern) }
		require.True(t, slices.ContainsFunc(packages(t), isCovered), "%s matches no package", pattern)
	}
}

// ownImports returns the packages of this module that p imports, relative to the module.
func (p *pkg) ownImports() (names []string) {
	for _, path := range p.imports {
		if strings.HasPrefix(path, module) {
			names = append(names, relative(path))
		}
	}
	return names
}
