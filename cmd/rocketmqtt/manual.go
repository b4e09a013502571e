package main

import (
	"io"

	"github.com/alecthomas/kong"

	"github.com/rocketmqtt/rocketmqtt/internal/base/manual"
	"github.com/rocketmqtt/rocketmqtt/internal/base/version"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
	"github.com/rocketmqtt/rocketmqtt/internal/tools"
)

// printFromModel prints the text that generate derives from the command model.
func printFromModel(stdout, stderr io.Writer, generate func(*manual.Command) (string, error)) (code int) {
	parser, err := newParser(stdout, stderr)
	if err != nil {
		return reportError(stderr, err)
	}
	text, err := generate(describeCommands(parser))
	if err == nil {
		_, err = io.WriteString(stdout, text)
	}
	return reportError(stderr, err)
}

func describeCommands(parser *kong.Kong) *manual.Command {
	model := manual.FromKong(parser.Model.Node)
	for _, name := range []string{"pub", "sub", "passwd"} { // these parse their own flags
		c := model.Find(name)
		c.Synopsis, c.Args, c.Flags = tools.Synopsis(name), nil, nil
		for _, f := range tools.Flags(name) {
			c.Flags = append(c.Flags, manual.Option{Names: f.Names, Value: f.Value, Help: f.Help})
		}
	}
	model.Find("passwd").Args = []manual.Option{{Value: "FILE", Help: "Password file."}}
	// -h is the host in some commands
	model.Flags = []manual.Option{{Names: []string{"--help"}, Help: "Show help."}}
	model.Default.Flags = append(model.Default.Flags, manual.Option{Names: []string{"--version"}, Help: "Print the version."})
	return model
}

type completionCommand struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"bash, zsh or fish."`
}

// Help returns the text that is printed after the usage line.
func (*completionCommand) Help() string {
	return "The deb and rpm packages install these scripts. Otherwise, add source <(rocketmqtt completion bash) to ~/.bashrc, " +
		"source <(rocketmqtt completion zsh) to ~/.zshrc after compinit, or rocketmqtt completion fish | source to config.fish."
}

func (c *completionCommand) run(stdout, stderr io.Writer) (code int) {
	return printFromModel(stdout, stderr, func(model *manual.Command) (string, error) { return model.Script(c.Shell) })
}

// complete is the hidden command that the completion scripts call.
func complete(words []string, stdout, stderr io.Writer) (code int) {
	return printFromModel(stdout, stderr, func(model *manual.Command) (string, error) { return model.Complete(words), nil })
}

type manCommand struct{}

// Help returns the text that is printed after the usage line.
func (*manCommand) Help() string {
	return "The deb and rpm packages install this page. Example: rocketmqtt man | man -l -"
}

func (*manCommand) run(stdout, stderr io.Writer) (code int) {
	sections := []manual.Section{
		{Title: "Exit status", Entries: [][2]string{
			{"0", "Success, or a requested shutdown."},
			{"1", "Failure."},
			{"2", "The command line or the configuration is invalid."},
			{"3", "rocketmqtt status: the node serves clients, but has a problem."},
			{"27", "rocketmqtt sub -W: the time ran out."},
		}},
		{Title: "Environment", Entries: [][2]string{
			{"ROCKETMQTT_CONF", "The default for --conf."},
			{"ROCKETMQTT_KEY", "Sets a configuration key. For example, ROCKETMQTT_MAX_CONN sets maxConn."},
			{apiclient.PasswordVariable, "The password for --console, if the URL has none. The default user is admin."},
			{"MQTT_PASSWORD", "The MQTT password for pub, sub and bench, if -P is not given."},
		}},
		{Title: "Files", Entries: [][2]string{
			{"/etc/rocketmqtt", "The configuration of the packaged service."},
			{"/var/lib/rocketmqtt", "The data of the packaged service."},
			{"/usr/share/rocketmqtt/conf", "Sample files that describe every configuration key."},
		}},
		{Title: "See also", Entries: [][2]string{
			{"/usr/share/doc/rocketmqtt/docs/README.md", "The manual. An archive and the source tree have it in the directory docs."},
			{"http://localhost:9091/docs/README.md", "The same manual, in the console of a running broker."},
		}},
	}
	return printFromModel(stdout, stderr, func(model *manual.Command) (string, error) {
		return model.ManPage("MQTT broker and its tools", version.String(), sections...), nil
	})
}
