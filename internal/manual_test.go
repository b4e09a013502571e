//go:build !race

package internal_test

import (
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

// These pages are read from start to end. docs/design/writing.md says where their details belong.
func TestGuidesStayShort(t *testing.T) {
	const maxPerPage, maxTotal = 1500, 31000
	total := 0
	for name, text := range readTextFiles(t, os.DirFS("../docs")) {
		if !within(name, "start", "guides", "operate") {
			continue
		}
		words := len(strings.Fields(text))
		if words > maxPerPage {
			t.Errorf("%s has %d words, want at most %d", name, words, maxPerPage)
		}
		total += words
	}
	if total == 0 || total > maxTotal {
		t.Errorf("the pages have %d words together, want 1 to %d", total, maxTotal)
	}
}

// A table needs its header, so the rows after a paragraph would be shown as raw text.
func TestTablesHaveHeaders(t *testing.T) {
	table, header := regexp.MustCompile(`(?m)(^\|.*\n)+`), regexp.MustCompile(`^.*\n[-|: ]+\n`)
	for name, text := range readTextFiles(t, os.DirFS("..")) {
		if path.Ext(name) != ".md" {
			continue
		}
		for _, rows := range table.FindAllString(fencedBlock.ReplaceAllString(text, ""), -1) {
			if !header.MatchString(rows) {
				t.Errorf("%s: the table at %.60q has no header", name, rows)
			}
		}
	}
}
