// Command rocketmqtt is an MQTT broker that runs standalone on an embedded log, or as a cluster on
// Apache RocketMQ.
//
// "rocketmqtt --help" lists the commands, and docs/reference/commands.md describes them.
//
// The exit status is 0 on success or after a requested shutdown, 1 on failure, and 2 if the command
// line or the configuration is invalid.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"

	"github.com/alecthomas/kong"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/ctl"
)

// Exit statuses.
const (
	exitOK     = 0
	exitFailed = 1
	exitUsage  = 2
)

// commands defines the command line for kong.
type commands struct {
	Init   initCommand  `cmd:"" group:"broker" help:"Set up a broker for a network, with TLS, passwords and permissions."`
	Serve  serveCommand `cmd:"" group:"broker" default:"withargs" help:"Run the broker (the default)."`
	Check  checkCommand `cmd:"" group:"broker" help:"Print the effective configuration and where each value comes from."`
	Passwd toolCommand  `cmd:"" group:"broker" help:"Set a user's password in a password file, or remove the user."`

	Status  onNode[ctl.Status]  `cmd:"" group:"diagnose" help:"Show a node's health, problems, counts and rates."`
	Doctor  doctorCommand       `cmd:"" group:"diagnose" help:"Check the broker, RocketMQ and the security settings for problems."`
	Explain onNode[ctl.Explain] `cmd:"" group:"diagnose" help:"Find out why messages do not reach a client."`
	Top     onNode[ctl.Top]     `cmd:"" group:"diagnose" help:"Show the broker's activity and its slowest clients."`
	Stats   onNode[ctl.Stats]   `cmd:"" group:"diagnose" help:"Print a node's rates and load over the last hour or day."`
	Events  onNode[ctl.Events]  `cmd:"" group:"diagnose" help:"List or follow disconnects, refusals and operator actions."`
	Trace   onNode[ctl.Trace]   `cmd:"" group:"diagnose" help:"Trace each step of the messages of a client or a topic."`

	LogLevel onNode[ctl.LogLevel] `cmd:"" group:"diagnose" help:"Make a node's log more detailed for a limited time."`

	Clients  onNode[ctl.Clients]  `cmd:"" group:"manage" help:"List, show and disconnect clients."`
	Sessions onNode[ctl.Sessions] `cmd:"" group:"manage" help:"List and delete persistent sessions, and show their backlog."`
	Users    onNode[ctl.Users]    `cmd:"" group:"manage" help:"Enroll devices, rotate their passwords and revoke them."`
	Bans     onNode[ctl.Bans]     `cmd:"" group:"manage" help:"List, add and lift bans."`
	Topics   onNode[ctl.Topics]   `cmd:"" group:"manage" help:"Search and browse topics, with their rates and last values."`
	Messages onNode[ctl.Messages] `cmd:"" group:"manage" help:"Read messages from the log, publish one, or send a command and wait for its reply."`
	Retained onNode[ctl.Retained] `cmd:"" group:"manage" help:"List, get and clear retained messages."`
	Delayed  onNode[ctl.Delayed]  `cmd:"" group:"manage" help:"List and cancel delayed messages."`
	Groups   onNode[ctl.Groups]   `cmd:"" group:"manage" help:"List shared subscription groups."`
	Bridges  onNode[ctl.Bridges]  `cmd:"" group:"manage" help:"List bridges and webhooks, or discard messages that are set aside."`
	Rewind   onNode[ctl.Rewind]   `cmd:"" group:"manage" help:"Move a session, group, bridge or webhook to a point in time."`
	Nodes    onNode[ctl.Nodes]    `cmd:"" group:"manage" help:"List and drain the nodes of the cluster."`
	Storage  onNode[ctl.Storage]  `cmd:"" group:"manage" help:"Show the message store and its queues."`
	Retire   onNode[ctl.Retire]   `cmd:"" group:"manage" help:"Take a RocketMQ broker out of service without an outage."`
	Settings onNode[ctl.Settings] `cmd:"" group:"manage" help:"List the settings that a node is running with."`

	Pub   toolCommand  `cmd:"" group:"client" help:"Publish messages, like mosquitto_pub."`
	Sub   toolCommand  `cmd:"" group:"client" help:"Subscribe and print messages, like mosquitto_sub. Can also replay stored messages."`
	Bench benchCommand `cmd:"" group:"client" help:"Measure a broker's throughput, latency and message loss."`

	Backup  backupCommand  `cmd:"" group:"data" help:"Write a consistent archive of a running or stopped standalone broker."`
	Restore restoreCommand `cmd:"" group:"data" help:"Verify an archive, and restore the data directory from it."`
	Export  exportCommand  `cmd:"" group:"data" help:"Write all sessions, their pending messages and the retained messages to a file."`
	Import  importCommand  `cmd:"" group:"data" help:"Read an export, or mosquitto's mosquitto.db or dynamic-security.json."`

	Version    versionCommand    `cmd:"" group:"other" help:"Print the version. --version does the same."`
	Completion completionCommand `cmd:"" group:"other" help:"Print the completion script for bash, zsh or fish."`
	Man        manCommand        `cmd:"" group:"other" help:"Print the man page in roff format."`
}

// newParser returns the parser of the command line.
func newParser(stdout, stderr io.Writer) (*kong.Kong, error) {
	parser, err := kong.New(new(commands), kong.Name("rocketmqtt"), kong.Writers(stdout, stderr),
		kong.KindMapper(reflect.String, kong.MapperFunc(decodeString)), kong.Help(printHelp),
		kong.Description("An MQTT 3.1, 3.1.1 and 5 broker that runs standalone or as a cluster on Apache RocketMQ. "+
			"Each running broker is called a node."),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true, NoExpandSubcommands: true}),
		kong.Groups{
			"broker": "Run the broker:", "diagnose": "Monitor and troubleshoot:", "manage": "Inspect and manage a running node:",
			"client": "MQTT clients:", "data": "Back up and migrate:", "other": "Other commands:", "node": "Selecting a node:",
		})
	if err != nil {
		return nil, err
	}
	addShortConfFlag(parser.Model.Children)
	for _, c := range parser.Model.Children {
		// kong passes a command's group on to its flags and subcommands, where the title is wrong.
		for _, n := range append(c.Leaves(false), c) {
			if n != c {
				n.Group = &kong.Group{Key: "commands", Title: "Commands:"}
			}
			for _, f := range n.Flags {
				if f.Group != nil && f.Group.Key == c.Group.Key {
					f.Group = nil
				}
			}
		}
	}
	return parser, nil
}

// command is a subcommand. Its run method returns the exit status of the process.
type command interface {
	run(stdout, stderr io.Writer) (code int)
}

func main() {
	// quic-go would write this advice past our log format. docs/guides/quic.md gives it instead.
	_ = os.Setenv("QUIC_GO_DISABLE_RECEIVE_BUFFER_WARNING", "true")
	if code, ok := runLinkedTool(os.Args); ok {
		os.Exit(code)
	}
	os.Exit(execute(os.Args[1:], os.Stdout, os.Stderr))
}

func execute(args []string, stdout, stderr io.Writer) (code int) {
	if code, ok := runTool(args, toolEnv(stdout, stderr)); ok {
		return code
	}
	first := ""
	if len(args) > 0 {
		first = args[0]
	}
	switch first {
	case "--version": // not a flag of kong's, which every command would inherit
		return new(versionCommand).run(stdout, stderr)
	case "help":
		return execute(append(slices.Clone(args[1:]), "--help"), stdout, stderr)
	case "__complete":
		return complete(args[1:], stdout, stderr)
	}
	parser, err := newParser(stdout, stderr)
	if err != nil {
		printError(stderr, err)
		return exitFailed
	}
	if first == "bench" {
		// bench uses -h for the host, like mosquitto's tools
		parser.Model.HelpFlag.Short = 0
	}
	parsed, err := parser.Parse(attachPasswords(args))
	if help, ok := errors.AsType[helpPrinted](err); ok {
		return reportError(stderr, help.writeErr)
	}
	if err != nil {
		text := redactUsageError(err, args) + suggestCommand(parser, err, first)
		printError(stderr, fmt.Errorf("%s (see %s --help)", text, misusedCommand(err)))
		return exitUsage
	}
	if err := checkEmptyValues(parsed); err != nil {
		printError(stderr, err)
		return exitUsage
	}

	selected := parsed.Selected().Target.Addr().Interface()
	for n := parsed.Selected(); n != nil; n = n.Parent {
		switch c := n.Target.Addr().Interface().(type) {
		case command:
			return c.run(stdout, stderr)
		case interface{ bind(selected any) command }:
			return c.bind(selected).run(stdout, stderr)
		}
	}
	printError(stderr, fmt.Errorf("no such command: %s", parsed.Command()))
	return exitUsage
}

// printError writes err to w. A write error is ignored, because there is nowhere left to report it.
func printError(w io.Writer, err error) {
	_, _ = fmt.Fprintf(w, "rocketmqtt: %v\n", err)
}
