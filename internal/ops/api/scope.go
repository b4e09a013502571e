package api

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/danielgtaylor/huma/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/base/textutil"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// scope says which nodes of a cluster an operation concerns. Every operation must have one.
type scope string

const (
	// shared means that it does not matter which node gets the request.
	shared scope = "cluster"
	// selectedNodes means that the node parameter selects them. The handler calls setCoverage.
	selectedNodes scope = "selected"
	// thisNode means that the operation concerns only the node that gets the request.
	thisNode scope = "local"
)

// NodeQuery is embedded in the input of an operation that can merge the results of several nodes.
// It is exported because huma ignores other fields.
type NodeQuery struct {
	Node string `query:"node" doc:"The name or ID of a node, or all. The default is the node that gets the request."`
}

// AllNodesQuery is like NodeQuery, for an operation that covers the cluster by default.
type AllNodesQuery struct {
	Node string `query:"node" default:"all" doc:"The name or ID of a node, or all."`
}

// OneNodeQuery is like NodeQuery, for an operation that describes one node at a time.
type OneNodeQuery struct {
	Node string `query:"node" doc:"The name or ID of one node. The default is the node that gets the request."`
}

// severalNodes is the reason why a OneNodeQuery is invalid.
const severalNodes = "More than one node is selected."

const (
	// coverageHeader holds an admin.NodeCoverage, because a JSON array has no room for one.
	coverageHeader = "Rocketmqtt-Coverage"
	// maxCoverageBytes keeps all headers within the 4 KiB that nginx accepts by default.
	maxCoverageBytes = 3000
)

// applyScope documents the scope of an operation, and prepares its coverageHeader.
func (api *API) applyScope(op *huma.Operation, s scope) {
	op.Extensions["x-scope"] = s
	switch s {
	case shared:
		return
	case selectedNodes:
		op.Middlewares = append(op.Middlewares, func(ctx huma.Context, next func(huma.Context)) {
			next(huma.WithValue(ctx, responseKey{}, ctx))
		})
	case thisNode:
		op.Description += " It concerns only the node that gets the request."
		op.Middlewares = append(op.Middlewares, func(ctx huma.Context, next func(huma.Context)) {
			writeCoverage(ctx, api.admin.Cluster().LocalCoverage())
			next(ctx)
		})
	default:
		panic(op.OperationID + " declares no scope")
	}

	op.Responses["200"].Headers = map[string]*huma.Param{coverageHeader: {
		Description: "The nodes that the response covers, as a NodeCoverage in JSON. Absent on a standalone broker.",
		Schema:      &huma.Schema{Type: huma.TypeString},
	}}
}

type responseKey struct{}

// setCoverage says which nodes the response of an operation for selectedNodes covers. The coverage
// may be nil.
func setCoverage(ctx context.Context, coverage *admin.NodeCoverage) {
	writeCoverage(ctx.Value(responseKey{}).(huma.Context), coverage)
}

func writeCoverage(ctx huma.Context, coverage *admin.NodeCoverage) {
	if coverage != nil {
		ctx.SetHeader(coverageHeader, formatCoverage(*coverage))
	}
}

// formatCoverage returns the value of the coverageHeader. To make it fit, it omits the covered
// nodes, then the missing ones, which the note names too, and then the end of the note.
func formatCoverage(c admin.NodeCoverage) string {
	for {
		text := asciiJSON(c)
		switch {
		case len(text) <= maxCoverageBytes:
			return text
		case c.Nodes != nil:
			c.Nodes = nil
		case c.Missing != nil:
			c.Missing = nil
		default:
			c.Note = textutil.Truncate(c.Note, len(c.Note)*3/4) + "..."
		}
	}
}

// asciiJSON escapes all but printable ASCII, because the name of a node can be any text.
func asciiJSON(c admin.NodeCoverage) string {
	text, _ := json.Marshal(c) // strings and Booleans always encode
	var b strings.Builder
	for _, r := range string(text) {
		if r < unicode.MaxASCII {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}
