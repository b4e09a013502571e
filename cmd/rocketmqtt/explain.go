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
	Client string `placeholder:"ID" help:"Client that should get them."`
}

// Help is printed behind the usage.
func (*explainCommand) Help() string {
	return "It asks the running node. With --client alone it says how that client is. Exit code 1: something stops the messages. Example: rocketmqtt explain fleet/7/set --client 7"
}

func (e *explainCommand) run(stdout, stderr io.Writer) (code int) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if e.Topic == "" && e.Client == "" {
		return failure(stderr, misuse("name a topic, a client with --client, or both"))
	}
	a, err := e.connect()
	if err != nil {
		return failure(stderr, err)
	}
	var found admin.Explanation
	if err := a.get(ctx, "/explain", url.Values{"topic": {e.Topic}, "client": {e.Client}}, &found); err != nil {
		return failure(stderr, err)
	}
	if e.JSON {
		err = json.NewEncoder(stdout).Encode(&found)
	} else {
		_, err = io.WriteString(stdout, describe(&found))
	}
	if err != nil {
		return failure(stderr, err)
	}
	if found.Cause != "" {
		return exitFailed
	}
	return exitStopped
}

// describe writes an explanation for people.
func describe(found *admin.Explanation) string {
	var b strings.Builder
	for _, s := range found.Steps {
		fmt.Fprintf(&b, "%-9s %s\n", s.About, plainText(s.Text))
	}
	if found.Cause == "" {
		b.WriteString("ok        nothing stops it here\n")
		return b.String()
	}
	fmt.Fprintf(&b, "%-9s %s\n%-9s %s\n", "CAUSE", plainText(found.Cause), "", plainText(found.Remedy))
	return b.String()
}

// plainText has codes for characters that would steer a terminal: clients choose their names.
func plainText(s string) string {
	return strings.ReplaceAll(string((&printer{terminal: true}).text([]byte(s))), "\n", " ")
}
