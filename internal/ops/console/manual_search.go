package console

import (
	"cmp"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/docs"
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
)

// The search reads the whole manual each time. That takes a few milliseconds, while an index would
// take memory on every broker.

const maxManualResults = 30

// manualSection is the text between two headings.
type manualSection struct {
	path, anchor   string
	title, heading string // of the page, and of the section
	lines          []string
	score          int
}

type manualResults struct {
	Search   string
	Words    searchWords
	Sections []manualSection
	Total    int
}

func searchManual(search string) (page, error) {
	p := &manualResults{Search: search, Words: splitWords(search)}
	err := fs.WalkDir(docs.Pages, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		source, err := docs.Pages.ReadFile(name)
		for _, s := range splitSections(name, string(source)) {
			s.score = s.rate(p.Words)
			if s.score > 0 {
				p.Sections = append(p.Sections, s)
			}
		}
		return err
	})

	slices.SortStableFunc(p.Sections, func(a, b manualSection) int { return cmp.Compare(b.score, a.score) })
	p.Total, p.Sections = len(p.Sections), p.Sections[:min(len(p.Sections), maxManualResults)]
	return p, err
}

func splitSections(name, source string) (all []manualSection) {
	names, inCode := anchors{}, false
	for line := range strings.Lines(source) {
		line = strings.TrimSpace(line)
		marks, heading, _ := strings.Cut(line, " ")
		switch {
		case strings.HasPrefix(line, "```"):
			inCode = !inCode
		case !inCode && marks != "" && strings.Trim(marks, "#") == "":
			all = append(all, manualSection{path: "/docs/" + name, anchor: string(names.Generate([]byte(heading), 0)), heading: heading})
			all[len(all)-1].title = all[0].heading
		case len(all) > 0 && !strings.HasPrefix(line, "<!--"):
			all[len(all)-1].lines = append(all[len(all)-1].lines, line)
		}
	}
	return all
}

// rate returns 0 unless the section has all the words. Headings count most, and the repetitions in
// a long table little. The design documents are for contributors, so they come after the rest.
func (s *manualSection) rate(words searchWords) (score int) {
	title, heading, text := strings.ToLower(s.title), strings.ToLower(s.heading), strings.ToLower(strings.Join(s.lines, " "))
	if !words.areIn(title + " " + heading + " " + text) {
		return 0
	}

	const inHeading, inTitle, maxInText, asPhrase, forUsers = 10, 4, 5, 6, 1000
	for _, word := range words {
		score += min(strings.Count(text, word), maxInText)
		score += either(strings.Contains(heading, word), inHeading, 0) + either(strings.Contains(title, word), inTitle, 0)
	}
	score += either(strings.Contains(text, strings.Join(words, " ")), asPhrase, 0)
	return score + either(strings.HasPrefix(s.path, "/docs/design/"), 0, forUsers)
}

var (
	markdownLink  = regexp.MustCompile(`\[([^]]*)\]\([^)]*\)`)
	markdownMarks = strings.NewReplacer("`", "", "**", "", "| --- ", "", "|", " ")
)

func withoutMarkdown(text string) []string {
	return strings.Fields(markdownMarks.Replace(markdownLink.ReplaceAllString(text, "$1")))
}

// excerpt returns the part of the text that has most of the words, and marks them.
func (s *manualSection) excerpt(words searchWords) node {
	const before, length = 8, 40
	all := withoutMarkdown(strings.Join(s.lines, " "))
	hits := make([]int, len(all)) // one more than the index of the matching word, or 0
	for i, text := range all {
		hits[i] = 1 + slices.IndexFunc(words, func(word string) bool { return strings.Contains(strings.ToLower(text), word) })
	}

	start, most := 0, 0
	for i, hit := range hits {
		if hit == 0 {
			continue
		}
		near := slices.Clone(hits[i:min(len(hits), i+length/2)])
		slices.Sort(near)
		if distinct := len(slices.Compact(near)); distinct > most {
			start, most = max(i-before, 0), distinct
		}
	}

	end := min(len(all), start+length)
	parts := []any{when(start > 0, "… ")}
	for i := start; i < end; i++ {
		parts = append(parts, either(hits[i] > 0, el("mark", all[i]), group(all[i])), " ")
	}
	return group(append(parts, when(end < len(all), "…"))...)
}

func (p *manualResults) render(bool) content {
	plain := func(heading string) string { return strings.Join(withoutMarkdown(heading), " ") }
	return content{title: "Search the manual", menu: manualIndex, body: group(
		manualSearchForm(p.Search),
		el("h1", either(p.Total > 0, termtext.Plural(p.Total, "result"), "No results"), " for ", el("q", p.Search)),
		when(p.Total == 0, empty("No section of the manual has all these words. Try fewer, or browse ",
			el("a", href(manualIndex), "the contents"), ".")),
		when(p.Total > 0, el("ol.results", each(p.Sections, func(s *manualSection) node {
			return el("li",
				el("a", href(s.path+"#"+s.anchor), plain(s.title), when(s.heading != s.title, " › ", plain(s.heading))),
				el("p", s.excerpt(p.Words)))
		}))),
		when(p.Total > len(p.Sections), el("p.note", "These are the best ", len(p.Sections), ". Add a word to narrow the search.")),
	)}
}
