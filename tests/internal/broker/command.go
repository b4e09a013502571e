package broker

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Settings returns the key=value settings for rocketmqtt. A later pair overrides an earlier one.
func (o Options) Settings() []string {
	var set []string
	if o.Cluster != nil {
		o.Namesrv = cmp.Or(o.Namesrv, o.Cluster.Namesrv())
		set = append(set, "systemTopicPrefix="+o.Cluster.SystemTopicPrefix())
	}
	if o.Namesrv != "" {
		set = append(append(set, "NAMESRV_ADDR="+o.Namesrv, "enableMetaModule=false"), o.Timers...)
	}
	return testutil.LastSettings(append(set, o.Set...))
}

// Diagnose runs a subcommand such as status or doctor with the broker's configuration, and returns
// its output. These commands report problems with a non-zero exit status, so that is not a failure.
// It may be called from any goroutine.
func (b *Broker) Diagnose(subcommand string) string {
	b.t.Helper()
	cmd, err := b.command(subcommand)
	if err != nil {
		b.t.Error(err)
		return ""
	}
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		b.t.Error(err)
	}
	return string(out)
}

// Run runs a subcommand with its arguments and the broker's configuration. It must succeed.
func (b *Broker) Run(subcommand ...string) {
	b.t.Helper()
	cmd, err := b.command(subcommand...)
	if err != nil {
		b.t.Fatal(err)
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		b.t.Fatalf("%s: %v\n%s", strings.Join(subcommand, " "), err, out)
	}
}

// command returns the command that runs mosquitto, or the given subcommand of rocketmqtt.
func (b *Broker) command(subcommand ...string) (*exec.Cmd, error) {
	if b.opts.Kind == Mosquitto {
		return b.mosquitto()
	}
	bin := b.opts.Program
	if bin == "" {
		var err error
		bin, err = binary(raceEnabled && !b.opts.NoRace)
		if err != nil {
			return nil, err
		}
	}
	_, tcp, _ := net.SplitHostPort(b.TCP)
	_, ws, _ := net.SplitHostPort(b.WS)
	exporter := "off" // parallel brokers cannot share the default port
	if b.opts.Exporter {
		_, exporter, _ = net.SplitHostPort(b.Exporter)
	}
	args := slices.Concat(subcommand, []string{
		"--data-dir", b.opts.Dir, "--set", "mqttPort=" + tcp, "--set", "mqttWsPort=" + ws, "--set",
		"exporterPort=" + exporter, "--set", "consolePort=off",
	})
	for _, s := range b.opts.Settings() {
		args = append(args, "--set", s)
	}
	if b.swapped {
		args = slices.Concat(subcommand, []string{"-c", filepath.Join(b.opts.Dir, "mosquitto.conf")})
	}
	if n := b.opts.MaxOpenFiles; n > 0 {
		args = append([]string{"-c", `ulimit -n "$0" && exec "$@"`, strconv.Itoa(n), bin}, args...)
		bin = "/bin/sh"
	}
	cmd := exec.CommandContext(context.Background(), bin, args...)
	// The variables of the developer's own broker must not reach this one.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "ROCKETMQTT_") })
	// by default the race detector sleeps for a second at exit
	cmd.Env = append(cmd.Env, "GORACE=atexit_sleep_ms=0 "+os.Getenv("GORACE"))
	return cmd, nil
}

func (b *Broker) mosquitto() (*exec.Cmd, error) {
	path, err := FindMosquitto()
	if err != nil {
		return nil, err
	}
	_, tcp, _ := net.SplitHostPort(b.TCP)
	_, ws, _ := net.SplitHostPort(b.WS)
	lines := []string{
		"per_listener_settings false",
		"allow_anonymous true",
		// When started as root, mosquitto would otherwise switch to a user that cannot write to the
		// data directory.
		"user root",
		"persistence true",
		"persistence_location " + b.opts.Dir + "/",
		"log_dest stderr",
		"max_queued_messages 0",
	}
	lines = append(lines, b.opts.Conf...)
	lines = append(lines, "listener "+tcp+" 127.0.0.1")
	lines = append(lines, b.opts.ListenerConf...)
	lines = append(lines, "listener "+ws+" 127.0.0.1", "protocol websockets")
	conf := filepath.Join(b.opts.Dir, "mosquitto.conf")
	if err := os.WriteFile(conf, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		return nil, err
	}
	return exec.CommandContext(context.Background(), path, "-c", conf), nil
}

// FindMosquitto returns the path of the mosquitto broker. Debian installs it in a directory that is
// only in root's PATH.
func FindMosquitto() (string, error) {
	if path, err := exec.LookPath("mosquitto"); err == nil {
		return path, nil
	}
	for _, path := range []string{"/usr/sbin/mosquitto", "/usr/local/sbin/mosquitto", "/opt/homebrew/sbin/mosquitto"} {
		if _, err := os.Stat(path); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("the mosquitto broker is not installed; get it with: make tools")
}
