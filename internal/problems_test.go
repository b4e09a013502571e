//go:build !race

package internal_test

import (
	"go/ast"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
)

// The tables under "Health problems" have exactly one row for each kind in the catalog.
func TestProblemsAreExplained(t *testing.T) {
	const page = "docs/reference/problems.md"
	b, err := os.ReadFile("../" + page)
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(b), "\n## Health problems")
	section, _, _ = strings.Cut(section, "\n## ")

	rows := map[string]int{}
	for _, firstCell := range regexp.MustCompile("(?m)^\\| `[^|]*").FindAllString(section, -1) {
		for name := range strings.SplitSeq(firstCell, ",") {
			rows[strings.Trim(name, "|` ")]++
		}
	}

	for _, name := range health.Names() {
		if rows[name] != 1 {
			t.Errorf("%s has %d rows for %s, want 1", page, rows[name], name)
		}
		delete(rows, name)
	}
	for name := range rows {
		t.Errorf("%s explains %s, which is not in the catalog", page, name)
	}
}

// Only the catalog spells the name of a problem. No other string contains one, and no file of the
// console does.
func TestProblemNamesAreSpelledOnce(t *testing.T) {
	spelled := map[string][]string{} // the paths, by word
	search := func(path, text string) {
		for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return !unicode.IsLetter(r) }) {
			spelled[word] = append(spelled[word], filepath.ToSlash(path))
		}
	}

	eachSource(t, func(path string, file *ast.File) {
		ast.Inspect(file, func(n ast.Node) bool {
			if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
				search(path, literal.Value)
			}
			_, isField := n.(*ast.Field)
			return !isField // a struct tag is documentation, and cannot refer to the catalog
		})
	})
	err := filepath.WalkDir("ops/console", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || filepath.Ext(path) == ".go" {
			return err
		}
		b, err := os.ReadFile(path)
		search(path, string(b))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	for _, name := range health.Names() {
		if !slices.Equal(spelled[name], []string{"base/health/catalog.go"}) {
			t.Errorf("%s is spelled in %v; refer to health.%s instead", name, spelled[name], name)
		}
	}
}

// Every problem gets its name from the catalog, and every kind in the catalog is in use.
func TestProblemsComeFromTheCatalog(t *testing.T) {
	used := map[string]bool{}
	eachSource(t, func(path string, file *ast.File) {
		if file.Name.Name == "health" {
			return
		}
		for n := range ast.Preorder(file) {
			switch n := n.(type) {
			case *ast.SelectorExpr:
				if strings.HasSuffix(types.ExprString(n.X), "health") {
					used[n.Sel.Name] = true
				}
			case *ast.CompositeLit:
				if n.Type != nil && strings.HasSuffix(types.ExprString(n.Type), "Problem") && setsName(n) {
					t.Errorf("%s names a problem itself; declare a health.Kind, and call its New", path)
				}
			}
		}
	})

	for _, name := range health.Names() {
		if !used[name] {
			t.Errorf("no package uses health.%s", name)
		}
	}
}

func setsName(literal *ast.CompositeLit) bool {
	for n := range ast.Preorder(literal) {
		if field, ok := n.(*ast.KeyValueExpr); ok && types.ExprString(field.Key) == "Name" {
			return true
		}
	}
	return false
}
