// Command bench compares rocketmqtt with mosquitto, FlashMQ, rumqttd, mochi-mqtt and NATS on the
// local machine. It also compares rocketmqtt on RocketMQ with a bare RocketMQ client. It writes the
// results to RESULTS.md and results.csv.
//
//	go run .                           all scenarios, about 45 minutes
//	go run . -quick                    a rough 4-minute run, to standard output
//	go run . -run rocketmq             scenarios whose name contains "rocketmq"
//	go run . -grow                     capacity measurements, to CAPACITY.md
//	go run . -brokers rocketmqtt,NATS  only these brokers, and no RocketMQ
//
// Each round runs every scenario against each broker in turn, in a fresh process with an empty
// directory. The order of the brokers rotates between rounds. RocketMQ keeps running across rounds.
// Only a full run writes RESULTS.md. Any other prints its results.
//
// The command needs Linux and Go. It looks for mosquitto and rumqttd on the PATH, for the path of a
// FlashMQ binary in FLASHMQ, and for a JDK to run RocketMQ. It skips missing brokers with a
// warning. See README.md for more.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

type options struct {
	quick    bool
	rounds   int
	attempts int
	measure  time.Duration
	budget   time.Duration
	filter   string
	brokers  string
	out      string
	dir      string
	module   string
	binary   string
	grow     bool
}

func main() {
	var o options
	flag.BoolVar(&o.quick, "quick", false, "run one short round and print the results to standard output")
	flag.IntVar(&o.rounds, "rounds", 3, "number of rounds")
	flag.IntVar(&o.attempts, "attempts", 3, "maximum attempts at a measurement that loses over a tenth of the CPU time to the hypervisor")
	flag.DurationVar(&o.measure, "measure", 2*time.Second, "measurement time per scenario and broker")
	flag.DurationVar(&o.budget, "budget", time.Hour,
		"start no scenario after this time; the RocketMQ part has its own budget of the same length")
	flag.StringVar(&o.filter, "run", "", "run only the scenarios whose name contains one of these comma-separated strings")
	flag.StringVar(&o.brokers, "brokers", "", "comma-separated list of brokers to measure (default: all)")
	flag.StringVar(&o.out, "out", "", "file to write, or - for standard output (default: RESULTS.md for a full run)")
	flag.StringVar(&o.dir, "dir", "", "directory on the disk to measure (default: the temporary directory)")
	flag.BoolVar(&o.grow, "grow", false, "measure how cost grows with connections, filters and more, and write CAPACITY.md")
	flag.StringVar(&o.module, "module", ".", "directory of the bench module")
	flag.StringVar(&o.binary, "binary", "", "measure this rocketmqtt binary instead of building one")
	flag.Parse()
	if o.quick {
		o.rounds, o.measure = 1, min(o.measure, 500*time.Millisecond)
	}
	switch {
	case o.out != "":
	case o.quick || o.filter != "" || o.brokers != "":
		o.out = "-"
	case o.grow:
		o.out = "CAPACITY.md"
	default:
		o.out = "RESULTS.md"
	}
	if err := compare(o); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// compare builds the brokers, runs the selected scenarios and writes the report.
func compare(o options) error {
	// The generator's loop does not allocate, but garbage from its setup could trigger a collection
	// during a measurement.
	debug.SetGCPercent(1000)
	module, err := filepath.Abs(o.module)
	if err != nil {
		return err
	}
	o.module = module
	base, err := os.MkdirTemp(o.dir, "rocketmqtt-bench-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(base) }()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	b := &bench{quick: o.quick, measure: o.measure, programs: base, base: base, attempts: o.attempts, began: time.Now()}
	if o.grow {
		return b.grow(ctx, o)
	}
	r := &results{options: o}
	if all := matching(o.filter); len(all) > 0 {
		if err := b.compareBrokers(ctx, r, all); err != nil {
			return err
		}
	}
	if all := selectComparisons(o); len(all) > 0 && ctx.Err() == nil {
		err = b.compareOnRocketMQ(ctx, r, all)
	}
	return errors.Join(err, r.write()) // a failure of RocketMQ must not discard the results
}

// prepare builds the brokers, and describes them and the machine.
func (b *bench) prepare(o options, kinds []peer.Kind) (*machine, error) {
	b.progressf("building")
	if err := build(o, b.programs, kinds); err != nil {
		return nil, err
	}
	m, err := inspectMachine(b.base)
	if err != nil {
		return nil, err
	}
	m.versions = map[string]string{}
	for _, k := range kinds {
		m.versions[k.Program] = peer.Version(o.module, b.programs, k.Program)
	}
	return m, nil
}

func selectKinds(list string) ([]peer.Kind, error) {
	kinds := peer.Kinds()
	if list != "" {
		names := strings.Split(list, ",")
		kinds = slices.DeleteFunc(kinds, func(k peer.Kind) bool { return !slices.Contains(names, k.Name) })
	}
	install := map[string]string{
		"mosquitto": "apt-get install mosquitto", "rumqttd": "cargo install rumqttd", "strace": "apt-get install strace",
	}
	kinds = slices.DeleteFunc(kinds, func(k peer.Kind) bool {
		if k.Needs == "" {
			return false
		}
		_, err := exec.LookPath(k.Needs)
		if err != nil {
			fmt.Fprintf(os.Stderr, "skipping %s because %s is not on the PATH; to install it, run: %s\n", k.Name, k.Needs, install[k.Needs])
		}
		return err != nil
	})
	isFlashMQ := func(k peer.Kind) bool { return k.Program == "flashmq" }
	if slices.ContainsFunc(kinds, isFlashMQ) && os.Getenv(peer.FlashMQEnv) == "" {
		fmt.Fprintf(os.Stderr, "skipping FlashMQ; set %s to the path of its binary\n", peer.FlashMQEnv)
		kinds = slices.DeleteFunc(kinds, isFlashMQ)
	}
	if len(kinds) > 0 {
		return kinds, nil
	}
	var known []string
	for _, k := range peer.Kinds() {
		known = append(known, k.Name)
	}
	return nil, fmt.Errorf("-brokers %q matches no available broker; valid names are %s", list, strings.Join(known, ", "))
}

func build(o options, dir string, kinds []peer.Kind) error {
	var programs []string
	for _, k := range kinds {
		programs = append(programs, k.Program)
	}
	slices.Sort(programs)
	if o.binary != "" {
		binary, err := filepath.Abs(o.binary)
		err = errors.Join(err, os.Symlink(binary, filepath.Join(dir, peer.Ours)))
		if err != nil && !errors.Is(err, os.ErrExist) {
			return err
		}
	}
	// Both parts must measure the same build, even if the checkout changes during the run.
	if _, err := os.Lstat(filepath.Join(dir, peer.Ours)); err == nil {
		programs = slices.DeleteFunc(programs, func(p string) bool { return p == peer.Ours })
	}
	return peer.Build(o.module, dir, slices.Compact(programs)...)
}

func matching(filter string) []scenario {
	return slices.DeleteFunc(scenarios(), func(s scenario) bool {
		return !slices.ContainsFunc(strings.Split(filter, ","), func(part string) bool { return strings.Contains(s.name, part) })
	})
}
