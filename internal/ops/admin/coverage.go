package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// A selector chooses nodes. It is a node's name or ID, or one of these.
const (
	ThisNode = ""
	AllNodes = "all"
)

// NodeRef identifies a node of a cluster.
type NodeRef struct {
	ID   string `json:"nodeId,omitempty" doc:"The node's ID, which changes at a restart. Absent on a standalone broker."`
	Name string `json:"nodeName,omitempty" doc:"The node's name, which other nodes may have too. Absent if it is not known."`
}

// Label returns the name with the ID, or whichever is known.
func (r NodeRef) Label() string {
	if r.Name == "" || r.ID == "" {
		return cmp.Or(r.Name, r.ID)
	}
	return r.Name + " (" + r.ID + ")"
}

// member is a node that an answer should cover.
type member struct {
	NodeRef
	id      uint64 // in the session log
	self    bool
	console string // the URL of its console, if it is known
	// unreachable is the reason why asking it is futile, such as "it is too old to answer".
	unreachable string
	settings    string // the digest of its SharedSettings, if it has announced one
}

// NodeCoverage says which nodes of a cluster a result describes.
type NodeCoverage struct {
	Complete bool          `json:"complete" doc:"The result covers every node."`
	Nodes    []NodeRef     `json:"nodes" doc:"The nodes that it covers."`
	Missing  []MissingNode `json:"missing,omitempty" doc:"The nodes that were selected, but gave no answer."`
	Note     string        `json:"note,omitempty" doc:"Sentences that say what is left out, and how to get it. Absent if the result is complete."`
}

// MissingNode is a node that gave no answer.
type MissingNode struct {
	NodeRef
	Reason  string `json:"reason" doc:"Why there is no answer. The wording can change between versions."`
	Console string `json:"console,omitempty" doc:"The URL of the node's own console and API, if it is known."`
}

// choose returns the members that a selector names.
func choose(all []member, selector string) ([]member, error) {
	chosen := slices.DeleteFunc(slices.Clone(all), func(m member) bool {
		if selector == ThisNode {
			return !m.self
		}
		return selector != AllNodes && selector != m.ID && selector != m.Name
	})
	if len(chosen) == 0 {
		return nil, &Error{
			Kind: NotFound, Title: "node not found", Detail: fmt.Sprintf("no running node has the name or ID %.100q", selector),
			Hint: "rocketmqtt nodes lists the nodes",
		}
	}
	return chosen, nil
}

// newCoverage describes a result in a cluster that has total nodes.
func newCoverage(total int, covered []NodeRef, missing []MissingNode) *NodeCoverage {
	var sentences []string
	if others := total - len(covered) - len(missing); others > 0 && len(covered) > 0 {
		sentences = append(sentences, fmt.Sprintf("This covers only %s. The cluster has %s; select one by its name or ID, or all.",
			labels(covered), plural(others, "other node")))
	}

	for _, m := range missing[:min(len(missing), maxNamedNodes)] {
		sentences = append(sentences, fmt.Sprintf("Node %s is not covered: %s.", m.Label(), m.Reason))
		if m.Console != "" {
			sentences = append(sentences, fmt.Sprintf("Its console is at %s.", m.Console))
		} else {
			sentences = append(sentences, "Ask that node directly.")
		}
	}
	if len(missing) > maxNamedNodes {
		var rest []NodeRef
		for _, m := range missing[maxNamedNodes:] {
			rest = append(rest, m.NodeRef)
		}
		sentences = append(sentences, fmt.Sprintf("Also not covered: %s.", labels(rest)))
	}

	note := strings.Join(sentences, " ")
	return &NodeCoverage{Complete: len(covered) == total, Nodes: append([]NodeRef{}, covered...), Missing: missing, Note: note}
}

// maxNamedNodes limits the missing nodes that get a sentence of their own.
const maxNamedNodes = 3

func labels(nodes []NodeRef) string {
	var all []string
	for _, n := range nodes {
		all = append(all, n.Label())
	}
	return strings.Join(all, ", ")
}
