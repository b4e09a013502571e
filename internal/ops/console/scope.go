package console

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// nodeChoice is the selection of the nodes that a page describes.
type nodeChoice struct {
	Selected string   // a selector for admin.Cluster
	options  []option // empty if there is nothing to choose
}

// chooseNodes reads the choice of a page that shows all nodes by default.
func (c *Console) chooseNodes(r *http.Request) nodeChoice {
	return c.readChoice(r, option{admin.AllNodes, "all"})
}

// chooseNode reads the choice of a page that shows one node, by default this one.
func (c *Console) chooseNode(r *http.Request) nodeChoice {
	return c.readChoice(r, option{"", "this node"})
}

func (c *Console) readChoice(r *http.Request, byDefault option) nodeChoice {
	choice := nodeChoice{Selected: cmp.Or(r.FormValue("node"), byDefault.value)}
	nodes := c.Admin.Cluster().Selectable()
	if len(nodes) == 1 {
		return choice
	}

	for _, n := range nodes {
		choice.options = append(choice.options, option{n.ID, n.Label()})
	}
	slices.SortFunc(choice.options, func(a, b option) int { return cmp.Compare(a.title, b.title) })
	choice.options = slices.Insert(choice.options, 0, byDefault)
	if !slices.ContainsFunc(choice.options, func(o option) bool { return o.value == choice.Selected }) {
		choice.options = append(choice.options, option{choice.Selected, choice.Selected}) // a name
	}
	return choice
}

// field returns the choice as a part of a form.
func (c nodeChoice) field() node {
	return when(len(c.options) > 0, dropDown("Node", "node", c.Selected, c.options))
}

// form returns the choice as a form of its own.
func (c nodeChoice) form(path string) node {
	return when(len(c.options) > 0, el("form.bar", local("action", path), c.field(), el("button", "Show")))
}

// address returns an address that keeps the choice.
func (c nodeChoice) address(path string, query ...string) string {
	if len(c.options) > 0 {
		query = append(slices.Clip(query), "node", c.Selected)
	}
	return address(path, query...)
}

// coverageNotice says which nodes a result leaves out, if any. It belongs in the live section
// that shows the result.
func coverageNotice(c *admin.NodeCoverage) node {
	if c == nil || c.Note == "" {
		return nil
	}
	return el(either(len(c.Missing) > 0, "p.coverage.banner.look", "p.coverage.note"),
		c.Note, " ", el("a", href(nodesPath), "List the nodes"))
}

// nodeTag names the node of a row. Names can repeat, so its tooltip has the ID.
func nodeTag(id, name string) node { return el("span", attr("title", id), cmp.Or(name, id)) }
