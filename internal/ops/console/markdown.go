package console

import (
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/parser"
	"github.com/yuin/goldmark/text"
)

// renderMarkdown converts the manual's page at the given path to HTML. Raw HTML is omitted. prefix
// is the result of api.PathPrefix.
func renderMarkdown(prefix, path string, source []byte) (string, error) {
	// The default alignment is an inline style, which the content security policy forbids.
	tables := extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute))
	md := goldmark.New(goldmark.WithExtensions(tables), goldmark.WithParserOptions(parser.WithAutoHeadingID()))
	root := md.Parser().Parse(text.NewReader(source), parser.WithContext(parser.NewContext(parser.WithIDs(anchors{}))))
	resolveLinks(root, prefix, &url.URL{Path: path})
	var html strings.Builder
	err := md.Renderer().Render(&html, source, root)
	// These can scroll sideways, which the keyboard must be able to do too.
	return strings.NewReplacer("<pre>", `<pre tabindex="0">`, "<table>", `<table tabindex="0">`).Replace(html.String()), err
}

// resolveLinks makes the links within the manual absolute. Links to the other files of the
// repository become plain text, because the console does not have those files.
func resolveLinks(parent ast.Node, prefix string, base *url.URL) {
	for n, next := parent.FirstChild(), ast.Node(nil); n != nil; n = next {
		next = n.NextSibling()
		link, ok := n.(*ast.Link)
		if !ok {
			resolveLinks(n, prefix, base)
			continue
		}
		if to, err := base.Parse(string(link.Destination)); err == nil && (to.IsAbs() || isManualPage(to.Path)) {
			link.Destination = []byte(either(to.IsAbs(), "", prefix) + to.String())
			continue
		}
		for link.HasChildren() {
			parent.InsertBefore(parent, link, link.FirstChild())
		}
		parent.RemoveChild(parent, link)
	}
}

// anchors names the headings of a page as GitHub does. It counts the uses of each name.
type anchors map[string]int

var notInAnchor = regexp.MustCompile(`[^\pL\pN_ -]`)

// Generate implements parser.IDs.
func (a anchors) Generate(heading []byte, _ ast.NodeKind) []byte {
	name := strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(string(heading)), ""), " ", "-")
	a[name]++
	if a[name] > 1 {
		return fmt.Appendf(nil, "%s-%d", name, a[name]-1)
	}
	return []byte(name)
}

// Put implements parser.IDs.
func (a anchors) Put(name []byte) { a[string(name)]++ }
