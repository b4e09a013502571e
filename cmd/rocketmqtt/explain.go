package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

type explainCommand struct {
	nodeFlags
	Topic  string `arg:"" optional:"" help:"Topic of the messages, without wildcards."`
	Client string `placeholder:"ID" help:"ID of the client that should receive the messages."`
}

// Help returns the text that is printed after the usage line.
func (*explainCommand) Help() string {
	return "Queries the running node. With only --client, it reports that client's state. " +
		"Exits with status 1 if something blocks the messages. Example: rocketmqtt explain fleet/7/set --client 7"
}

func (e *explainCommand) run(stdout, stderr io.Writer) (code int) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if e.Topic == "" && e.Client == "" {
		return reportError(stderr, usageError("specify a topic, a client with --client, or both"))
	}
	a, err := e.connect()
	if err != nil {
		return reportError(stderr, err)
	}
	var found admin.Explanation
	if err := a.get(ctx, "/explain", url.Values{"topic": {e.Topic}, "client": {e.Client}}, &found); err != nil {
		return reportError(stderr, err)
	}
	if e.JSON {
		err = json.NewEncoder(stdout).Encode(&found)
	} else {
		_, err = io.WriteString(stdout, formatExplanation(&found))
	}
	if err != nil {
		return reportError(stderr, err)
	}
	if found.Cause != "" {
		return exitFailed
	}
	return exitOK
}

// formatExplanation formats an explanation for the terminal.
func formatExplanation(found *admin.Explanation) string {
	var b strings.Builder
	for _, s := range found.Steps {
		fmt.Fprintf(&b, "%-9s %s\n", s.About, plainText(s.Text))
	}
	if found.Cause == "" {
		b.WriteString("ok        nothing on this node blocks delivery\n")
		return b.String()
	}
	fmt.Fprintf(&b, "%-9s %s\n%-9s %s\n", "CAUSE", plainText(found.Cause), "", plainText(found.Remedy))
	return b.String()
}

// plainText returns s as one line with terminal control characters escaped, because it may contain
// names that clients chose.
func plainText(s string) string {
	return strings.ReplaceAll(string((&printer{terminal: true}).text([]byte(s))), "\n", " ")
}
