//go:build !race

package internal_test

import (
	"fmt"
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const (
	maxProseWidth = 100
	maxCodeWidth  = 140
	tabWidth      = 4
)

var (
	// Code spans, link targets and URLs are not prose, and cannot be wrapped.
	codeSpan   = regexp.MustCompile("`[^`]*`")
	linkTarget = regexp.MustCompile(`\]\([^)]*\)|https?://\S+`)
	// Specification IDs and linter directives have to stay on the line that they refer to.
	pinned = regexp.MustCompile(`^//(nolint|go:)|^//( *\[MQTT[^\]]*\],?)+$`)
)

func width(line string) int {
	return utf8.RuneCountInString(line) + (tabWidth-1)*strings.Count(line, "\t")
}

type reportFunc func(line int, complaint string)

func checkGo(src string, report reportFunc) {
	lines := strings.Split(src, "\n")
	limits := slices.Repeat([]int{maxCodeWidth}, len(lines))
	file := token.NewFileSet().AddFile("", -1, len(src))
	var s scanner.Scanner
	s.Init(file, []byte(src), nil, scanner.ScanComments)
	for pos, tok, text := s.Scan(); tok != token.EOF; pos, tok, text = s.Scan() {
		line := file.Line(pos)
		if tok == token.COMMENT && !pinned.MatchString(text) && !strings.HasPrefix(text, "//\t") && !linkTarget.MatchString(text) {
			limits[line-1] = min(limits[line-1], maxProseWidth)
		}
		// Raw strings are data or struct tags, in which a line break has a meaning.
		if tok == token.STRING && text[0] == '`' {
			for i := range strings.Count(text, "\n") + 1 {
				limits[line-1+i] = 0
			}
		}
	}
	for i, line := range lines {
		if limits[i] > 0 && width(line) > limits[i] {
			report(i+1, fmt.Sprintf("%d columns, want at most %d", width(line), limits[i]))
		}
	}
}

func checkMarkdown(src string, report reportFunc) {
	inCode := false
	for i, line := range strings.Split(src, "\n") {
		text := strings.TrimSpace(line)
		if strings.HasPrefix(text, "```") {
			inCode = !inCode
		}
		if inCode {
			continue
		}
		// Table rows and headings cannot be wrapped, and neither can a single link or code span.
		unbreakable := !strings.Contains(codeSpan.ReplaceAllString(text, "_"), " ") || strings.HasPrefix(text, "![")
		if width(line) > maxProseWidth && !unbreakable && text[0] != '|' && text[0] != '#' {
			report(i+1, fmt.Sprintf("%d columns, want at most %d", width(line), maxProseWidth))
		}
	}
}

func checkOther(src string, report reportFunc) {
	for i, line := range strings.Split(src, "\n") {
		text := strings.TrimSpace(line)
		if (strings.HasPrefix(text, "# ") || strings.HasPrefix(text, "// ")) && width(line) > maxProseWidth {
			report(i+1, fmt.Sprintf("%d columns, want at most %d", width(line), maxProseWidth))
		}
	}
}

// TestStyle checks line widths in the whole repository. No package is exempt.
func TestStyle(t *testing.T) {
	root := os.DirFS("..")
	checked := 0
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			hidden := name != "." && d.Name()[0] == '.' && name != ".ci" && name != ".github"
			generated := slices.Contains([]string{"testdata", "node_modules", "data", "dist", "target"}, d.Name()) && name != "tests/dist"
			if hidden || generated {
				return fs.SkipDir
			}
			return nil
		}
		var check func(string, reportFunc)
		switch path.Ext(name) {
		case ".go":
			check = checkGo
		case ".md":
			check = checkMarkdown
		case ".html", ".js", ".css", ".py", ".java", ".sh", ".yml", ".yaml", ".conf", ".service", ".tsv":
			check = checkOther
		}
		if check == nil || !d.Type().IsRegular() {
			return nil
		}
		src, err := fs.ReadFile(root, name)
		check(string(src), func(line int, complaint string) { t.Errorf("%s:%d: %s", name, line, complaint) })
		checked++
		return err
	})
	testutil.Must(t, err)
	if checked == 0 {
		t.Fatal("found no files to check")
	}
}

func TestStyleFindsViolations(t *testing.T) {
	long := strings.Repeat("word ", 21)
	for _, c := range []struct {
		check func(string, reportFunc)
		src   string
		want  int
	}{
		{checkGo, "// " + long, 1},
		{checkGo, `var s = "` + long + `"`, 0},
		{checkGo, `var s = "` + long + long + `"`, 1},
		{checkMarkdown, long + "\n| " + long + "\n```\n" + long + "\n```", 1},
		{checkOther, long + "\n# " + long, 1},
	} {
		got := 0
		c.check(c.src, func(int, string) { got++ })
		if got != c.want {
			t.Errorf("%q: %d complaints, want %d", c.src, got, c.want)
		}
	}
}
