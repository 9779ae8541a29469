//go:build compat

package compat

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/txtar"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// An API is recorded as Go declarations, in one file for each package. The compiler's export data would be shorter to
// write, but only the tools of about the same Go release can read it.

// releasedAPI returns the recorded API of a release. Its references to libraries lead to those of today's API.
func releasedAPI(t *testing.T, commit string, now *apidiff.Module) *apidiff.Module {
	t.Helper()
	record := recordOf(t, commit, "api.txtar", func() string {
		api := publicAPI(t, released.Source(t, commit))
		text := formatAPI(api)
		parsed := parseAPI(t, text, api)
		require.Empty(t, incompatibleChanges(api, parsed), "the record of %s lacks something", commit)
		require.Empty(t, incompatibleChanges(parsed, api), "the record of %s adds something", commit)
		return text
	})
	return parseAPI(t, record, now)
}

func isOwn(path string) bool { return path == modulePath || strings.HasPrefix(path, modulePath+"/") }

func isPublic(path string) bool { return !strings.Contains(path+"/", "/internal/") }

// formatAPI declares the exported names of a module, and the types of that module to which they refer.
func formatAPI(module *apidiff.Module) string {
	known := importedPackages(module)
	files := map[string]*apiFile{}
	var pending []types.Object
	for _, p := range module.Packages {
		files[p.Path()] = newAPIFile(p)
		for _, name := range p.Scope().Names() {
			if token.IsExported(name) {
				pending = append(pending, p.Scope().Lookup(name))
			}
		}
	}
	for ; len(pending) > 0; pending = pending[1:] {
		object, path := pending[0], pending[0].Pkg().Path()
		if files[path] == nil {
			files[path] = newAPIFile(object.Pkg())
		}
		file := files[path]
		if file.declarations[object.Name()] != "" {
			continue
		}
		file.declarations[object.Name()] = reference.ReplaceAllStringFunc(declare(object), func(marked string) string {
			match := reference.FindStringSubmatch(marked)
			owner, name := known[match[1]], match[2]
			if isOwn(owner.Path()) {
				pending = append(pending, owner.Scope().Lookup(name))
			}
			return file.qualify(owner) + name
		})
	}
	var archive txtar.Archive
	for _, path := range slices.Sorted(maps.Keys(files)) {
		archive.Files = append(archive.Files, txtar.File{Name: path, Data: files[path].format()})
	}
	return string(txtar.Format(&archive))
}

// reference matches the import path and the name of a type that markPackage has qualified.
var reference = regexp.MustCompile("\x00([^\x00]+)\x00\\.(\\w+)")

func markPackage(p *types.Package) string { return "\x00" + p.Path() + "\x00" }

func spell(of types.Type) string { return types.TypeString(of, markPackage) }

func spellSignature(function types.Object) string {
	return strings.TrimPrefix(spell(function.Type()), "func")
}

func declare(object types.Object) string {
	switch object := object.(type) {
	case *types.Const:
		if basic, ok := object.Type().(*types.Basic); ok && basic.Info()&types.IsUntyped != 0 {
			return fmt.Sprintf("const %s = %s", object.Name(), spellUntyped(object))
		}
		return fmt.Sprintf("const %s %s = %s", object.Name(), spell(object.Type()), object.Val().ExactString())
	case *types.Var:
		return fmt.Sprintf("var %s %s", object.Name(), spell(object.Type()))
	case *types.Func:
		return fmt.Sprintf("func %s%s { panic(0) }", object.Name(), spellSignature(object))
	}
	if alias, ok := object.Type().(*types.Alias); ok {
		return fmt.Sprintf("type %s%s = %s", object.Name(), spellTypeParameters(alias.TypeParams()), spell(alias.Rhs()))
	}
	return declareType(object.Type().(*types.Named))
}

// spellUntyped keeps a constant's kind, which its exact value does not show.
func spellUntyped(constant *types.Const) string {
	prefixes := map[types.BasicKind]string{types.UntypedFloat: "1.0 * ", types.UntypedRune: `'\x00' + `}
	return prefixes[constant.Type().(*types.Basic).Kind()] + constant.Val().ExactString()
}

func spellTypeParameters(parameters *types.TypeParamList) string {
	if parameters.Len() == 0 {
		return ""
	}
	var list []string
	for parameter := range parameters.TypeParams() {
		list = append(list, parameter.Obj().Name()+" "+spell(parameter.Constraint()))
	}
	return "[" + strings.Join(list, ", ") + "]"
}

func declareType(named *types.Named) string {
	name := named.Obj().Name()
	text := fmt.Sprintf("type %s%s %s", name, spellTypeParameters(named.TypeParams()), spell(visiblePart(named)))
	for method := range named.Methods() {
		if method.Exported() || isInterfaceMethod(method) {
			receiver := spell(method.Signature().Recv().Type())
			text += fmt.Sprintf("\nfunc (%s) %s%s { panic(0) }", receiver, method.Name(), spellSignature(method))
		}
	}
	return text
}

// visiblePart omits a struct's private fields. All that they decide for a caller is whether it can be compared.
func visiblePart(named *types.Named) types.Type {
	whole, ok := named.Underlying().(*types.Struct)
	if !ok {
		return named.Underlying()
	}
	var fields []*types.Var
	var tags []string
	for i := range whole.NumFields() {
		if field := whole.Field(i); field.Exported() || field.Embedded() {
			fields, tags = append(fields, field), append(tags, whole.Tag(i))
		}
	}
	if !types.Comparable(whole) {
		fields = append(fields, types.NewField(token.NoPos, nil, "_", types.NewSlice(types.Typ[types.Int]), false))
	}
	return types.NewStruct(fields, tags)
}

// isInterfaceMethod reports whether an interface in the method's package asks for its name.
func isInterfaceMethod(method *types.Func) bool {
	scope := method.Pkg().Scope()
	return slices.ContainsFunc(scope.Names(), func(name string) bool {
		candidate := scope.Lookup(name).Type()
		found, _, _ := types.LookupFieldOrMethod(candidate, false, method.Pkg(), method.Name())
		return types.IsInterface(candidate) && found != nil
	})
}

// apiFile collects the declarations of one package.
type apiFile struct {
	pkg          *types.Package
	imports      map[string]string // paths by local name
	declarations map[string]string
}

func newAPIFile(p *types.Package) *apiFile {
	return &apiFile{pkg: p, imports: map[string]string{}, declarations: map[string]string{}}
}

// qualify returns the prefix of a package's names in this file, and imports it.
func (f *apiFile) qualify(p *types.Package) string {
	if p == f.pkg {
		return ""
	}
	name := p.Name()
	for f.pkg.Scope().Lookup(name) != nil || f.imports[name] != "" && f.imports[name] != p.Path() {
		name += "_"
	}
	f.imports[name] = p.Path()
	return name + "."
}

func (f *apiFile) format() []byte {
	text := fmt.Appendf(nil, "package %s\n", f.pkg.Name())
	for _, name := range slices.Sorted(maps.Keys(f.imports)) {
		text = fmt.Appendf(text, "import %s %q\n", name, f.imports[name])
	}
	for _, name := range slices.Sorted(maps.Keys(f.declarations)) {
		text = fmt.Appendln(text, f.declarations[name])
	}
	return text
}

// importedPackages returns a module's packages and all that they import, by path.
func importedPackages(module *apidiff.Module) map[string]*types.Package {
	known := map[string]*types.Package{}
	for pending := slices.Clone(module.Packages); len(pending) > 0; pending = pending[1:] {
		if p := pending[0]; known[p.Path()] == nil {
			known[p.Path()] = p
			pending = append(pending, p.Imports()...)
		}
	}
	return known
}

// parseAPI type-checks the result of formatAPI, with the libraries that another module imports.
func parseAPI(t *testing.T, text string, librariesOf *apidiff.Module) *apidiff.Module {
	t.Helper()
	importer := &recordImporter{sources: map[string][]byte{}, checked: importedPackages(librariesOf)}
	maps.DeleteFunc(importer.checked, func(path string, _ *types.Package) bool { return isOwn(path) })
	for _, file := range txtar.Parse([]byte(text)).Files {
		importer.sources[file.Name] = file.Data
	}
	module := &apidiff.Module{Path: modulePath}
	for _, path := range slices.Sorted(maps.Keys(importer.sources)) {
		p, err := importer.Import(path)
		require.NoError(t, err)
		if isPublic(path) {
			module.Packages = append(module.Packages, p)
		}
	}
	require.NotEmpty(t, module.Packages, "the record has no package")
	return module
}

type recordImporter struct {
	sources map[string][]byte
	checked map[string]*types.Package
}

func (r *recordImporter) Import(path string) (*types.Package, error) {
	if p := r.checked[path]; p != nil {
		return p, nil
	}
	if r.sources[path] == nil {
		return nil, fmt.Errorf("a released signature needs %s, which is no longer imported", path)
	}
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, r.sources[path], parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	r.checked[path], err = (&types.Config{Importer: r}).Check(path, files, []*ast.File{file}, nil)
	return r.checked[path], err
}
