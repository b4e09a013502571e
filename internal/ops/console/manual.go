package console

import (
	"bufio"
	"cmp"
	"io/fs"
	"net/http"
	"regexp"
	"strings"

	g "maragu.dev/gomponents"

	"github.com/rocketmqtt/rocketmqtt/docs"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

// The console serves the manual itself, so that a remedy's link works without internet access, and
// describes the version that is running.

const manualIndex = "/docs/README.md"

type manualPage struct{ title, html string }

func (*Console) manual(r *http.Request) (page, error) {
	if words := strings.TrimSpace(r.URL.Query().Get("search")); words != "" {
		return searchManual(words)
	}
	name := cmp.Or(r.PathValue("page"), "README.md")
	if to, moved := docs.MovedTo(name); moved {
		return nil, &redirect{"/docs/" + to}
	}
	source, err := docs.Pages.ReadFile(name)
	if err != nil {
		return nil, &admin.Error{Kind: admin.NotFound, Title: "Page not found", Detail: r.URL.Path, Hint: "see docs/README.md"}
	}
	html, err := renderMarkdown(api.PathPrefix(r.Context()), "/docs/"+name, source)
	return &manualPage{titleOfManualPage(name), html}, err
}

func (p *manualPage) render(bool) content {
	return content{title: p.title, menu: manualIndex, body: group(manualSearchForm(""), el("article.manual", g.Raw(p.html)))}
}

func manualSearchForm(words string) node {
	return searchForm(manualIndex, "Search the manual", words, "retained message")
}

// titleOfManualPage returns the first line of a page that exists.
func titleOfManualPage(name string) string {
	file, err := docs.Pages.Open(strings.TrimPrefix(name, "docs/"))
	if err != nil {
		return name
	}
	defer file.Close() //nolint:errcheck // embedded
	line, _ := bufio.NewReader(file).ReadString('\n')
	return strings.TrimSpace(strings.TrimPrefix(line, "# "))
}

func isManualPage(path string) bool {
	name, ok := strings.CutPrefix(path, "/docs/")
	info, err := fs.Stat(docs.Pages, name)
	return ok && err == nil && !info.IsDir()
}

// quotedName matches a name that a client has chosen, as a hint includes it: in double quotes, or
// in a command in single quotes.
const quotedName = `"(?:[^"\\]|\\.)*"|[ =]'[^']*'(?:\\''[^']*')*`

// hintPart matches a quoted name, in order to skip it, or else one of these:
//   - the path of a page, and then its anchor
//   - a command for something that the console can do too; see package health
var hintPart = regexp.MustCompile(quotedName + `|(?:^|[ (])(docs/[\w/-]+\.md)\b((?:#[\w-]+)?)|( \(rocketmqtt [^()'"]*\))`)

// advice returns a hint of the broker as the console shows it. Links replace the paths of pages,
// and the commands in parentheses are left out.
func advice(text string) node {
	var parts []any
	done := 0
	for _, m := range hintPart.FindAllStringSubmatchIndex(text, -1) {
		switch start, pathEnd, end, command := m[2], m[3], m[5], m[6]; {
		case command >= 0:
			parts, done = append(parts, text[done:command]), m[1]
		case start >= 0 && isManualPage("/"+text[start:pathEnd]):
			parts = append(parts, text[done:start], el("a", href("/"+text[start:end]), titleOfManualPage(text[start:pathEnd])))
			done = end
		}
	}
	return group(append(parts, text[done:])...)
}

// remedy is like sentence, for advice.
func remedy(selector, text string) node {
	return when(text != "", el(selector, advice(either(strings.HasPrefix(text, "docs/"), text, capital(text)))))
}
