//go:build !race

package internal_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The doc comment of a function or type must begin with its name. This catches comments that a
// rename has left behind.
func TestCommentsBeginWithTheName(t *testing.T) {
	eachSource(t, func(path string, f *ast.File) {
		for _, d := range f.Decls {
			var doc *ast.CommentGroup
			var name string
			switch d := d.(type) {
			case *ast.FuncDecl:
				doc, name = d.Doc, d.Name.Name
			case *ast.GenDecl:
				if d.Tok == token.TYPE && !d.Lparen.IsValid() {
					doc, name = d.Doc, d.Specs[0].(*ast.TypeSpec).Name.Name
				}
			}
			if doc == nil || name == "" {
				continue
			}
			first, _, _ := strings.Cut(strings.ReplaceAll(doc.Text(), "\n", " "), " ")
			first = strings.TrimSuffix(strings.TrimRight(first, ",.:;"), "'s")
			if first != name && first != "" {
				t.Errorf("%s: the comment of %s begins with %q", path, name, first)
			}
		}
	})
}

// eachSource calls f for every non-test Go file.
func eachSource(t *testing.T, f func(path string, file *ast.File)) {
	t.Helper()
	for _, dir := range packages(t) {
		files, err := filepath.Glob(filepath.Join(dir, "*.go"))
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range files {
			if strings.HasSuffix(path, "_test.go") {
				continue
			}
			parsed, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
			if err != nil {
				t.Fatal(err)
			}
			f(path, parsed)
		}
	}
}

// Every Go file that a design page mentions must exist. Pages omit leading directories, so only the
// end of the path is compared.
func TestPagesNameFilesThatExist(t *testing.T) {
	var sources []string
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == "node_modules" || (len(d.Name()) > 2 && d.Name()[0] == '.')):
			return fs.SkipDir
		case strings.HasSuffix(path, ".go"):
			sources = append(sources, filepath.ToSlash(path))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	pages, err := filepath.Glob("../docs/design/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatal("found no design pages", err)
	}
	for _, page := range append(pages, "../ARCHITECTURE.md", "../CONTRIBUTING.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range goFile.FindAllString(string(text), -1) {
			if !hasSuffixPath(sources, name) {
				t.Errorf("%s mentions %s, which does not exist", page, name)
			}
		}
	}
}

var goFile = regexp.MustCompile(`[\w*/.-]+\.go\b`)

// hasSuffixPath reports whether one of paths ends in name, whose last element may contain a *.
func hasSuffixPath(paths []string, name string) bool {
	parts := strings.Count(name, "/") + 1
	for _, p := range paths {
		all := strings.Split(p, "/")
		if len(all) < parts {
			continue
		}
		if ok, err := filepath.Match(name, strings.Join(all[len(all)-parts:], "/")); ok && err == nil {
			return true
		}
	}
	return false
}
