// Command rocketmqtt is an MQTT broker in front of Apache RocketMQ, or on a durable log of its own.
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
// Exit codes: 0 stopped as asked, 1 failed, 2 bad usage or configuration.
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

// Exit codes.
const (
	exitStopped = 0
	exitFailed  = 1
	exitUsage   = 2
)

// commands is the command line, as kong reads it.
type commands struct {
	Serve   serveCommand   `cmd:"" default:"withargs" help:"Run the broker (the default)."`
	Check   checkCommand   `cmd:"" help:"Print the effective configuration and where each value comes from."`
	Doctor  doctorCommand  `cmd:"" help:"Find out why messages do not arrive."`
	Explain explainCommand `cmd:"" help:"Find out why messages do not reach a client."`
	Top     topCommand     `cmd:"" help:"Show what a running node does, and its slowest clients."`
	Pub     pubCommand     `cmd:"" help:"Publish messages, as mosquitto_pub does."`
	Sub     subCommand     `cmd:"" help:"Print messages, as mosquitto_sub does, also those of the last hours."`
	Bench   benchCommand   `cmd:"" help:"Measure a broker: throughput, latency, loss."`
	Passwd  passwdCommand  `cmd:"" help:"Set or remove the password of a user in a password file."`
	Version versionCommand `cmd:"" help:"Print the version."`
}

// source holds the flags that say where a configuration comes from.
type source struct {
	Conf    string   `placeholder:"DIR" env:"ROCKETMQTT_CONF" help:"Directory of connect.conf, service.conf and meta.conf (Java properties)."`
	DataDir string   `placeholder:"DIR" help:"Directory of the embedded store; short for --set dataDir=DIR."`
	Set     []string `placeholder:"KEY=VALUE" sep:"none" help:"Set a key of the configuration; may be repeated."`
}

func (s *source) load() (*config.Config, *config.Report, error) {
	return node.LoadConfig(config.Options{ConfDir: s.Conf, DataDir: s.DataDir, Set: s.Set, Environ: os.Environ()})
}

// command is what runs; code is the process's exit code.
type command interface {
	run(stdout, stderr io.Writer) (code int)
}

func main() {
	os.Exit(execute(os.Args[1:], os.Stdout, os.Stderr))
}

func execute(args []string, stdout, stderr io.Writer) (code int) {
	var c commands
	parser, err := kong.New(&c, kong.Name("rocketmqtt"), kong.Writers(stdout, stderr), kong.UsageOnError(),
		kong.Description("An MQTT 3.1, 3.1.1 and 5 broker in front of Apache RocketMQ, or on a durable log of its own."))
	if err != nil {
		complain(stderr, err)
		return exitFailed
	}
	if len(args) > 0 && slices.Contains([]string{"pub", "sub", "bench"}, args[0]) {
		parser.Model.HelpFlag.Short = 0 // there -h names the host, as with mosquitto's
	}
	parsed, err := parser.Parse(attachPasswords(args))
	if err != nil {
		complain(stderr, fmt.Errorf("%s (see rocketmqtt --help)", redactUsageError(err, args)))
		return exitUsage
	}
	chosen, ok := parsed.Selected().Target.Addr().Interface().(command)
	if !ok {
		complain(stderr, fmt.Errorf("no such command: %s", parsed.Command()))
		return exitUsage
	}
	return chosen.run(stdout, stderr)
}

// complain writes err as the last word of the process. There is nobody left to tell when that fails.
func complain(w io.Writer, err error) {
	_, _ = fmt.Fprintf(w, "rocketmqtt: %v\n", err)
}
