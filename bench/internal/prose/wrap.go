// Package prose formats the Markdown that the benchmarks generate.
package prose

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

const width = 100

var (
	// verbatim matches the lines that cannot be wrapped: blank lines, tables, headings and images.
	verbatim = regexp.MustCompile(`^(\s*$|\||#|!\[)`)
	// word matches a run of text without spaces, treating a code span as part of the run.
	word = regexp.MustCompile("(?:`[^`]*`|\\S)+")
	// blockMarker matches the words that Markdown would treat as markup at the start of a line.
	blockMarker = regexp.MustCompile(`^([-+*]|#+|[>|].*|\d+[.)])$`)
)

// Wrap refills the paragraphs and "- " list items of a Markdown document to 100 columns. It leaves
// tables, headings and images unchanged. It does not support code blocks or nested lists.
func Wrap(markdown string) string {
	var out strings.Builder
	paragraph := ""
	for line := range strings.Lines(markdown) {
		keep := verbatim.MatchString(line)
		if keep || strings.HasPrefix(line, "- ") {
			out.WriteString(fill(paragraph))
			paragraph = ""
		}
		if keep {
			out.WriteString(line)
		} else {
			paragraph += strings.TrimSpace(line) + " "
		}
	}
	return out.String() + fill(paragraph)
}

// fill breaks one paragraph or list item into lines.
func fill(paragraph string) string {
	var words []string
	for _, w := range word.FindAllString(paragraph, -1) {
		if len(words) > 0 && blockMarker.MatchString(w) {
			words[len(words)-1] += " " + w
		} else {
			words = append(words, w)
		}
	}
	if len(words) == 0 {
		return ""
	}
	indent := ""
	if words[0] == "-" {
		indent = "  "
	}
	lines := []string{words[0]}
	for _, w := range words[1:] {
		if joined := lines[len(lines)-1] + " " + w; utf8.RuneCountInString(joined) <= width {
			lines[len(lines)-1] = joined
		} else {
			lines = append(lines, indent+w)
		}
	}
	return strings.Join(lines, "\n") + "\n"
}
