package console

import (
	"cmp"
	"io/fs"
	"net/http"
	"regexp"
	"strings"

	g "maragu.dev/gomponents"

	"github.com/rocketmqtt/rocketmqtt/docs"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// The console serves the manual itself, so that a remedy's link works without internet access, and
// describes the version that is running.

const manualIndex = "/docs/README.md"

type manualPage struct{ title, html string }

func (*Console) manual(r *http.Request) (page, error) {
	name := cmp.Or(r.PathValue("page"), "README.md")
	source, err := docs.Pages.ReadFile(name)
	if err != nil {
		return nil, &admin.Error{Kind: admin.NotFound, Title: "Page not found", Detail: r.URL.Path, Hint: "see docs/README.md"}
	}
	title, _, _ := strings.Cut(strings.TrimPrefix(string(source), "# "), "\n")
	html, err := renderMarkdown("/docs/"+name, source)
	return &manualPage{title, html}, err
}

func (p *manualPage) render(bool) content {
	return content{title: p.title, menu: manualIndex, body: el("article.manual", g.Raw(p.html))}
}

func isManualPage(path string) bool {
	name, ok := strings.CutPrefix(path, "/docs/")
	info, err := fs.Stat(docs.Pages, name)
	return ok && err == nil && !info.IsDir()
}

// citation matches the path of a page, and then its anchor. It also matches quoted text, to skip
// it, because that is how a remedy includes a name that a client has chosen.
var citation = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|(?:^|[ (])(docs/[\w/-]+\.md)\b((?:#[\w-]+)?)`)

// withManualLinks returns a text of the broker, in which the pages that it cites are links.
func withManualLinks(text string) node {
	var parts []any
	done := 0
	for _, m := range citation.FindAllStringSubmatchIndex(text, -1) {
		if start, pathEnd, end := m[2], m[3], m[5]; start >= 0 && isManualPage("/"+text[start:pathEnd]) {
			parts = append(parts, text[done:start], el("a", href("/"+text[start:end]), text[start:end]))
			done = end
		}
	}
	return group(append(parts, text[done:])...)
}

// remedy is like sentence, for advice that may cite the manual.
func remedy(selector, text string) node {
	return when(text != "", el(selector, withManualLinks(either(strings.HasPrefix(text, "docs/"), text, capital(text)))))
}
