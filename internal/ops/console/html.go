package console

import (
	"bufio"
	"fmt"
	"io"
	"net/url"
	"strings"

	g "maragu.dev/gomponents"
)

// node is an element, an attribute, a text or a group of these. A nil node renders as nothing.
//
// The pages are Go functions and not templates, so that the compiler checks their fields.
type node = g.Node

// el returns the element that a constant CSS selector describes, such as "td.n" or "div#id.a.b".
// The children are converted as in group.
func el(selector string, children ...any) node {
	name, classes, _ := strings.Cut(selector, ".")
	name, id, _ := strings.Cut(name, "#")
	classes = strings.ReplaceAll(classes, ".", " ")
	return g.El(name, when(id != "", attr("id", id)), when(classes != "", attr("class", classes)), group(children...))
}

// attr returns an attribute, with or without a value.
func attr(name string, value ...string) node { return g.Attr(name, value...) }

// group combines its arguments into one node. Anything that is not a node becomes text, in which
// invisible characters are made visible.
func group(children ...any) node {
	all := make(g.Group, 0, len(children))
	for _, child := range children {
		switch child := child.(type) {
		case nil:
		case node:
			all = append(all, child)
		default:
			all = append(all, g.Text(showText(fmt.Sprint(child))))
		}
	}
	return all
}

// lines returns a text that keeps its line breaks. The caller has passed it through payload.
func lines(text string) node { return g.Text(text) }

// when returns the children if the condition holds. They are evaluated in either case.
func when(condition bool, children ...any) node {
	if !condition {
		return nil
	}
	return group(children...)
}

// either returns yes if the condition holds, and otherwise no. Both are evaluated.
func either[T any](condition bool, yes, no T) T {
	if condition {
		return yes
	}
	return no
}

// each renders all items.
func each[T any](items []T, render func(*T) node) node {
	all := make(g.Group, len(items))
	for i := range items {
		all[i] = render(&items[i])
	}
	return all
}

// address returns a path with a query, whose names and values alternate.
func address(path string, query ...string) string {
	separator := "?"
	for i := 0; i < len(query); i += 2 {
		path += separator + query[i] + "=" + url.QueryEscape(query[i+1])
		separator = "&"
	}
	return path
}

// href returns the attribute that links to address(path, query...).
func href(path string, query ...string) node { return local("href", address(path, query...)) }

// local returns an attribute whose value is a path on the console, or a fragment. For any other
// value it returns nothing, so that no link can run a script or lead to another site.
func local(name, path string) node {
	// Browsers read "//host" as another site. They also read a backslash as a slash, and ignore
	// tabs and line breaks.
	switch {
	case strings.HasPrefix(path, "#"):
		return attr(name, path)
	case strings.HasPrefix(path, "/") && !strings.HasPrefix(path, "//") && !strings.ContainsAny(path, "\\\t\r\n"):
		return pathAttribute{name, path}
	}
	return nil
}

// consoleOfNode returns the attributes of a link to another node's console. Package admin has
// checked the URL.
func consoleOfNode(url string) node { return group(attr("href", url), attr("rel", "noreferrer")) }

// pageWriter receives a page, and knows the path under which the browser sees the console. The
// functions that build a page therefore need not know it.
type pageWriter struct {
	*bufio.Writer
	prefix string // see api.PathPrefix
}

// pathAttribute is an attribute that gets the prefix of the pageWriter.
type pathAttribute struct{ name, path string }

// Render implements node.
func (a pathAttribute) Render(w io.Writer) error {
	if page, ok := w.(*pageWriter); ok {
		a.path = page.prefix + a.path
	}
	return attr(a.name, a.path).Render(w)
}

// Type makes an element render the node inside its tag.
func (pathAttribute) Type() g.NodeType { return g.AttributeType }
