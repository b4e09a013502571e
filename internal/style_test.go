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
	// Programs depend on the JSON names in struct tags, and on two kinds of events in the API.
	apiValue  = regexp.MustCompile(`(json|enum):"[^"]*"|client (cut of[f]|held bac[k])`)
	camelCase = regexp.MustCompile(`([a-z0-9])([A-Z])`)
)

// discouraged is the pattern of words that have a standard term, which is the second column of
// testdata/words.tsv. Each row is one group of the pattern.
type discouraged struct {
	pattern *regexp.Regexp
	instead []string
}

func readDiscouraged(t *testing.T) discouraged {
	t.Helper()
	text, err := os.ReadFile("testdata/words.tsv")
	testutil.Must(t, err)
	var d discouraged
	var groups []string
	for line := range strings.Lines(string(text)) {
		words, instead, _ := strings.Cut(strings.TrimSpace(line), "\t")
		groups, d.instead = append(groups, "("+words+")"), append(d.instead, instead)
	}
	d.pattern = regexp.MustCompile(`^(?:` + strings.Join(groups, "|") + `)\b`)
	return d
}

// find returns a complaint for each discouraged phrase in text.
func (d discouraged) find(text string) (complaints []string) {
	text = strings.ToLower(linkTarget.ReplaceAllString(codeSpan.ReplaceAllString(text, "_"), "_"))
	for i := range len(text) {
		// Anchoring the pattern at each word is many times faster than an unanchored search.
		if i > 0 && !strings.ContainsRune(" \t(\">*[", rune(text[i-1])) {
			continue
		}
		if m := d.pattern.FindStringSubmatch(text[i:]); m != nil {
			complaints = append(complaints, fmt.Sprintf("instead of %q write: %s", m[0], d.instead[slices.Index(m[1:], m[0])]))
		}
	}
	return complaints
}

func width(line string) int {
	return utf8.RuneCountInString(line) + (tabWidth-1)*strings.Count(line, "\t")
}

type reportFunc func(line int, complaints ...string)

func checkGo(src string, words discouraged, report reportFunc) {
	lines := strings.Split(src, "\n")
	limits := slices.Repeat([]int{maxCodeWidth}, len(lines))
	file := token.NewFileSet().AddFile("", -1, len(src))
	var s scanner.Scanner
	s.Init(file, []byte(src), nil, scanner.ScanComments)
	seen := map[string]bool{}
	for pos, tok, text := s.Scan(); tok != token.EOF; pos, tok, text = s.Scan() {
		line := file.Line(pos)
		switch {
		case tok == token.COMMENT:
			if !pinned.MatchString(text) && !strings.HasPrefix(text, "//\t") && !linkTarget.MatchString(text) {
				limits[line-1] = min(limits[line-1], maxProseWidth)
			}
			report(line, words.find(text)...)
		case tok == token.IDENT && !seen[text]:
			seen[text] = true
			report(line, words.find(camelCase.ReplaceAllString(text, "$1 $2"))...)
		case tok == token.STRING && strings.Contains(text, " "): // single words are keys and names
			report(line, words.find(apiValue.ReplaceAllString(text[1:len(text)-1], ""))...)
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

func checkMarkdown(src string, words discouraged, report reportFunc) {
	inCode := false
	for i, line := range strings.Split(src, "\n") {
		text := strings.TrimSpace(line)
		if strings.HasPrefix(text, "```") {
			inCode = !inCode
		}
		if inCode {
			continue
		}
		report(i+1, words.find(line)...)
		// Table rows and headings cannot be wrapped, and neither can a single link or code span.
		unbreakable := !strings.Contains(codeSpan.ReplaceAllString(text, "_"), " ") || strings.HasPrefix(text, "![")
		if width(line) > maxProseWidth && !unbreakable && text[0] != '|' && text[0] != '#' {
			report(i+1, fmt.Sprintf("%d columns, want at most %d", width(line), maxProseWidth))
		}
	}
}

func checkOther(src string, words discouraged, report reportFunc) {
	for i, line := range strings.Split(src, "\n") {
		report(i+1, words.find(line)...)
		text := strings.TrimSpace(line)
		if (strings.HasPrefix(text, "# ") || strings.HasPrefix(text, "// ")) && width(line) > maxProseWidth {
			report(i+1, fmt.Sprintf("%d columns, want at most %d", width(line), maxProseWidth))
		}
	}
}

// TestStyle checks line widths and vocabulary in the whole repository. No package is exempt.
func TestStyle(t *testing.T) {
	words := readDiscouraged(t)
	root := os.DirFS("..")
	checked := 0
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			hidden := name != "." && d.Name()[0] == '.' && name != ".ci" && name != ".github"
			if hidden || slices.Contains([]string{"testdata", "node_modules", "data", "dist", "target"}, d.Name()) && name != "tests/dist" {
				return fs.SkipDir
			}
			return nil
		}
		var check func(string, discouraged, reportFunc)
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
		check(string(src), words, func(line int, complaints ...string) {
			for _, c := range complaints {
				t.Errorf("%s:%d: %s", name, line, c)
			}
		})
		checked++
		return err
	})
	testutil.Must(t, err)
	if checked == 0 {
		t.Fatal("found no files to check")
	}
}

func TestStyleFindsViolations(t *testing.T) {
	words := readDiscouraged(t)
	long := strings.Repeat("word ", 21)
	banned := "pati" + "ence"
	for _, c := range []struct {
		check func(string, discouraged, reportFunc)
		src   string
		want  int
	}{
		{checkGo, "// " + long, 1},
		{checkGo, `var s = "` + long + `"`, 0},
		{checkGo, `var s = "` + long + long + `"`, 1},
		{checkGo, "var " + banned + "Timer int // " + banned, 2},
		{checkGo, `log.Warn("no ` + banned + `", "` + banned + `", 1)`, 1},
		{checkMarkdown, long + "\n| " + long + "\n```\n" + long + "\n```", 1},
		{checkMarkdown, banned + " `" + banned + "`", 1},
		{checkOther, "<p>" + banned + "</p>\n# " + long, 2},
	} {
		got := 0
		c.check(c.src, words, func(_ int, complaints ...string) { got += len(complaints) })
		if got != c.want {
			t.Errorf("%q: %d complaints, want %d", c.src, got, c.want)
		}
	}
}
