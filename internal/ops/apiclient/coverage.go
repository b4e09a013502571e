package apiclient

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
)

const (
	// coverageHeader says which nodes of a cluster a response covers.
	coverageHeader = "Rocketmqtt-Coverage"
	// allNodes is the value of the node parameter that selects the whole cluster.
	allNodes = "all"
	// maxNotes limits the notes that wait for TakeNotes. Further ones are dropped, because the user
	// already knows that the result is partial.
	maxNotes = 32
)

// notes collects distinct remarks for the user.
type notes struct {
	mu      sync.Mutex
	pending []string
}

func (n *notes) add(note string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if note != "" && len(n.pending) < maxNotes && !slices.Contains(n.pending, note) {
		n.pending = append(n.pending, note)
	}
}

// TakeNotes returns what the responses since the last call have said about the nodes that they do
// not cover. The notes contain the names of nodes, so the caller must escape them.
func (c *Client) TakeNotes() []string {
	c.notes.mu.Lock()
	defer c.notes.mu.Unlock()
	taken := c.notes.pending
	c.notes.pending = nil
	return taken
}

func (c *Client) noteCoverage(header http.Header) {
	var coverage struct{ Note string }
	if json.Unmarshal([]byte(header.Get(coverageHeader)), &coverage) == nil {
		c.notes.add(nameFlags(coverage.Note))
	}
}

// nameFlags rewrites the remedies in a note for the command line.
func nameFlags(note string) string {
	return strings.NewReplacer(
		"select one by its name or ID, or all", "use --node with a name, an ID or all",
		"select one by its name or ID", "use --node with a name or an ID",
		"use a node's own console, whose URL is in the list of nodes", "use --console with a URL from rocketmqtt nodes",
	).Replace(note)
}

// lacksParameter reports whether err comes from a node that is too old to know a parameter.
func lacksParameter(err error, name string) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && slices.Contains(p.Errors, "unknown query parameter (query."+name+")")
}

func without(query url.Values, name string) url.Values {
	query = maps.Clone(query)
	query.Del(name)
	return query
}

// getFromOldNode repeats a request for all nodes as a request for one.
func (c *Client) getFromOldNode(ctx context.Context, path string, query url.Values, out any) error {
	if err := c.Get(ctx, path, without(query, "node"), out); err != nil {
		return err
	}

	var nodes []struct{}
	if err := c.Get(ctx, "/nodes", nil, &nodes); err != nil || len(nodes) > 1 {
		c.notes.add("This covers only one node, which is too old to ask the others. Select another node with --console.")
	}
	return nil
}
