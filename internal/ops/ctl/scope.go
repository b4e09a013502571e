package ctl

import (
	"cmp"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// nodesFlag is embedded in the commands that can merge the results of several nodes.
type nodesFlag struct {
	Node string `placeholder:"NAME" help:"Name or ID of a node of the cluster, or all. Default: all, but with --json the node that answers."`
}

// selector returns the node parameter. Scripts that visit each node rely on the default of --json.
func (f nodesFlag) selector(e *Env) string {
	return cmp.Or(f.Node, when(!e.JSON, admin.AllNodes))
}

// nodeFlag is embedded in the commands that describe one node.
type nodeFlag struct {
	Node string `placeholder:"NAME" help:"Name or ID of a node of the cluster. Default: the node that answers."`
}

// nodeLabel names the node of a row. It includes the ID, because names may repeat.
func nodeLabel(id, name string) string { return admin.NodeRef{ID: id, Name: name}.Label() }

// clientNode names the node of a client. A standalone broker and version 0.5 set only Node.
func clientNode(c *admin.ClientEntry) string { return cmp.Or(nodeLabel(c.NodeID, c.NodeName), c.Node) }

// noteCoverage prints what the responses since the last call do not cover. A command that polls
// calls it after each poll, and repeats a note only if it had ceased to apply.
func (e *Env) noteCoverage() {
	notes := e.API.TakeNotes()
	for _, note := range notes {
		if !slices.Contains(e.noted, note) {
			e.note("note: %s", note)
		}
	}
	e.noted = notes
}
