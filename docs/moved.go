package docs

import "strings"

// MovedTo returns the page that replaces an old one, according to the table in moved.md.
func MovedTo(old string) (page string, ok bool) {
	table, _ := Pages.ReadFile("moved.md")
	for row := range strings.Lines(string(table)) {
		before, link, hasLink := strings.Cut(row, "](")
		if hasLink && strings.Contains(before, "`"+old+"`") {
			page, _, ok = strings.Cut(link, ")")
			return page, ok
		}
	}
	return "", false
}
