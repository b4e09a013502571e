// Command rocketmqtt is an MQTT broker that runs standalone on an embedded log, or as a cluster on
// Apache RocketMQ.
//
//	rocketmqtt serve [--conf DIR] [--data-dir DIR] [--set KEY=VALUE]...
//	rocketmqtt check [--conf DIR] [--data-dir DIR] [--set KEY=VALUE]... [--client ID] [--user NAME] [--topic TOPIC]
//	rocketmqtt doctor [--conf DIR] [--data-dir DIR] [--set KEY=VALUE]... [--user NAME --password PASSWORD]
//	rocketmqtt explain [TOPIC] [--client ID] [--conf DIR] [--data-dir DIR]
//	rocketmqtt top [--sort lag|in|out] [--once] [--conf DIR] [--data-dir DIR]
//	rocketmqtt pub -t TOPIC -m MESSAGE [-q QOS] [-r] [-h HOST -p PORT] [-u NAME -P PASSWORD]
//	rocketmqtt sub -t FILTER [-v] [--from 1h] [-h HOST -p PORT] [-u NAME -P PASSWORD]
//	rocketmqtt bench [--pub N] [--sub N] [--rate N] [-q QOS] [--time TIME] [-h HOST -p PORT]
//	rocketmqtt passwd [--delete] FILE USER
//	rocketmqtt version
//
// The exit status is 0 on success or after a requested shutdown, 1 on failure, and 2 if the command
// line or the configuration is invalid.
package main

import (
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/alecthomas/kong"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
)

// Exit statuses.
const (
	exitOK     = 0
	exitFailed = 1
	exitUsage  = 2
)

// commands defines the command line for kong.
type commands struct {
	Serve   serveCommand   `cmd:"" default:"withargs" help:"Run the broker (the default)."`
	Check   checkCommand   `cmd:"" help:"Print the effective configuration and where each value comes from."`
	Doctor  doctorCommand  `cmd:"" help:"Check the broker, RocketMQ and the security settings for problems."`
	Explain explainCommand `cmd:"" help:"Find out why messages do not reach a client."`
	Top     topCommand     `cmd:"" help:"Show a running node's activity and its slowest clients."`
	Pub     pubCommand     `cmd:"" help:"Publish messages, like mosquitto_pub."`
	Sub     subCommand     `cmd:"" help:"Subscribe and print messages, like mosquitto_sub. Can also replay stored messages."`
	Bench   benchCommand   `cmd:"" help:"Measure a broker's throughput, latency and message loss."`
	Passwd  passwdCommand  `cmd:"" help:"Set a user's password in a password file, or remove the user."`
	Version versionCommand `cmd:"" help:"Print the version."`
}

// source holds the flags that specify where the configuration comes from.
type source struct {
	Conf    string   `placeholder:"DIR" env:"ROCKETMQTT_CONF" help:"Directory that contains connect.conf, service.conf and meta.conf (Java properties)."`
	DataDir string   `placeholder:"DIR" help:"Data directory; short for --set dataDir=DIR."`
	Set     []string `placeholder:"KEY=VALUE" sep:"none" help:"Set a configuration key. May be repeated."`
}

func (s *source) load() (*config.Config, *config.Report, error) {
	return node.LoadConfig(config.Options{ConfDir: s.Conf, DataDir: s.DataDir, Set: s.Set, Environ: os.Environ()})
}

// command is a subcommand. Its run method returns the exit status of the process.
type command interface {
	run(stdout, stderr io.Writer) (code int)
}

func main() {
	os.Exit(execute(os.Args[1:], os.Stdout, os.Stderr))
}

func execute(args []string, stdout, stderr io.Writer) (code int) {
	var c commands
	parser, err := kong.New(&c, kong.Name("rocketmqtt"), kong.Writers(stdout, stderr), kong.UsageOnError(),
		kong.Description("An MQTT 3.1, 3.1.1 and 5 broker that runs standalone or as a cluster on Apache RocketMQ."))
	if err != nil {
		printError(stderr, err)
		return exitFailed
	}
	if len(args) > 0 && slices.Contains([]string{"pub", "sub", "bench"}, args[0]) {
		// these commands use -h for the host, like mosquitto's tools
		parser.Model.HelpFlag.Short = 0
	}
	parsed, err := parser.Parse(attachPasswords(args))
	if err != nil {
		printError(stderr, fmt.Errorf("%s (see rocketmqtt --help)", redactUsageError(err, args)))
		return exitUsage
	}
	chosen, ok := parsed.Selected().Target.Addr().Interface().(command)
	if !ok {
		printError(stderr, fmt.Errorf("no such command: %s", parsed.Command()))
		return exitUsage
	}
	return chosen.run(stdout, stderr)
}

// printError writes err to w. A write error is ignored, because there is nowhere left to report it.
func printError(w io.Writer, err error) {
	_, _ = fmt.Fprintf(w, "rocketmqtt: %v\n", err)
}
