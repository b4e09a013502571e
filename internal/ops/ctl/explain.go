package ctl

import (
	"context"
	"fmt"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// Explain is the explain command.
type Explain struct {
	Topic  string `arg:"" optional:"" help:"Topic of the messages, without wildcards."`
	Client string `placeholder:"ID" help:"ID of the client that should receive the messages. If no client has it, it is tried as a user name."`
	User   string `placeholder:"NAME" help:"User name of that client, in place of its ID."`
}

// Help returns the text that is printed after the usage line.
func (*Explain) Help() string {
	return "Queries the running node, or all nodes of a cluster. Without a topic, it reports the client's state. " +
		"Exits with status 1 if something blocks the messages. Example: rocketmqtt explain fleet/7/set --client 7"
}

// Execute implements Command.
func (c *Explain) Execute(ctx context.Context, e *Env) error {
	switch {
	case c.Topic+c.Client+c.User == "":
		return UsageError("specify a topic, a client with --client or --user, or both")
	case c.Client != "" && c.User != "":
		return UsageError("specify either --client or --user")
	}
	var found object[admin.Explanation]
	err := e.API.Get(ctx, "/explain", params("topic", c.Topic, "client", c.Client, "user", c.User), &found)
	switch {
	case err != nil:
		return err
	case e.JSON:
		err = e.printJSON(found)
	default:
		err = e.write(formatExplanation(&found.value))
	}
	if err == nil && found.value.Cause != "" && !found.value.Unblocked {
		return exitFailing
	}
	return err
}

// formatExplanation formats an explanation for the terminal.
func formatExplanation(found *admin.Explanation) string {
	var b strings.Builder
	for _, s := range found.Steps {
		fmt.Fprintf(&b, "%-9s %s\n", s.About, termtext.Escape(s.Text))
	}
	if found.Unknown != "" {
		fmt.Fprintf(&b, "%-9s %s\n", "UNKNOWN", termtext.Escape(found.Unknown))
	}
	if found.Cause != "" {
		fmt.Fprintf(&b, "%-9s %s\n%-9s %s\n", "CAUSE", termtext.Escape(found.Cause), "", termtext.Escape(found.Remedy))
	} else if found.Unknown == "" {
		where := "this node"
		if c := found.Coverage; c != nil && len(c.Nodes) > 1 {
			where = fmt.Sprintf("the %d nodes", len(c.Nodes))
		}
		fmt.Fprintf(&b, "%-9s nothing on %s blocks delivery\n", "ok", where)
	}
	return b.String()
}
