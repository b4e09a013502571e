package session

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
	"testing"
)

// fieldOwners maps a type on the sending side of a Client to the type whose methods may change it.
var fieldOwners = map[string]string{
	"sender": "sender", "sendWindow": "sendWindow", "logCursors": "logCursors", "publishWriter": "publishWriter",
	"ordering": "ordering", "orderingState": "ordering",
	"qos2Sender": "qos2Sender", "outgoingQoS2": "qos2Sender", "mqtt3QoS2": "mqtt3QoS2",
	"resender": "resender", "resendState": "resender",
	"progressRecorder": "progressRecorder", "importedBacklog": "importedBacklog",
	"retainedDelivery": "retainedDelivery", "backlog": "backlog", "member": "member", "marker": "marker",
}

// The parts are in one package, so the compiler does not keep them out of each other's fields.
func TestPartsOwnTheirFields(t *testing.T) {
	fset := token.NewFileSet()
	files := parsePackage(t, fset)
	// Imports are not loaded. The resulting errors do not affect this package's own types.
	info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
	pkg, _ := (&types.Config{Error: func(error) {}}).Check("session", fset, files, info)
	owners := map[types.Object]string{}
	for name, owner := range fieldOwners {
		for field := range pkg.Scope().Lookup(name).Type().Underlying().(*types.Struct).Fields() {
			owners[field] = owner
		}
	}
	checked := 0
	for _, file := range files {
		for _, decl := range file.Decls {
			receiver := ""
			if fn, ok := decl.(*ast.FuncDecl); ok && fn.Recv != nil {
				receiver = strings.TrimPrefix(types.ExprString(fn.Recv.List[0].Type), "*")
			}
			for _, field := range assignedFields(decl) {
				if owner := owners[info.Uses[field]]; owner != "" {
					checked++
					if owner != receiver {
						t.Errorf("%s: only methods of %s may assign %s", fset.Position(field.Pos()), owner, field.Name)
					}
				}
			}
		}
	}
	if checked == 0 {
		t.Error("found no assignments")
	}
}

func parsePackage(t *testing.T, fset *token.FileSet) (files []*ast.File) {
	names, _ := filepath.Glob("*.go") // the pattern is valid
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(fset, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	return files
}

func assignedFields(decl ast.Decl) (fields []*ast.Ident) {
	var targets []ast.Expr
	for n := range ast.Preorder(decl) {
		switch n := n.(type) {
		case *ast.AssignStmt:
			targets = append(targets, n.Lhs...)
		case *ast.IncDecStmt:
			targets = append(targets, n.X)
		}
	}
	for _, target := range targets {
		if element, ok := target.(*ast.IndexExpr); ok {
			target = element.X
		}
		if field, ok := target.(*ast.SelectorExpr); ok {
			fields = append(fields, field.Sel)
		}
	}
	return fields
}
