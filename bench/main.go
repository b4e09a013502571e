// Command bench compares rocketmqtt with mosquitto, FlashMQ, rumqttd, mochi-mqtt and NATS on the
// local machine. It also compares rocketmqtt on RocketMQ with a bare RocketMQ client. It writes the
// results to RESULTS.md.
//
//	go run .                           all scenarios, about 55 minutes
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
	quick   bool
	rounds  int
	measure time.Duration
	budget  time.Duration
	filter  string
	brokers string
	out     string
	dir     string
	module  string
	binary  string
	grow    bool
}

func main() {
	var o options
	flag.BoolVar(&o.quick, "quick", false, "run one short round and print the results to standard output")
	flag.IntVar(&o.rounds, "rounds", 3, "number of rounds")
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
	b := &bench{quick: o.quick, measure: o.measure, programs: base, base: base}
	if o.grow {
		return b.grow(ctx, o)
	}
	var r results
	if all := matching(o.filter); len(all) > 0 {
		r.brokers, r.charts, err = b.compareBrokers(ctx, all, o)
		if err != nil {
			return err
		}
	}
	if all := selectComparisons(o); len(all) > 0 {
		r.onRocketMQ, err = b.compareOnRocketMQ(ctx, all, o)
	}
	return errors.Join(err, r.write(o.out)) // a failure of RocketMQ must not discard the first part
}

// compareBrokers measures standalone rocketmqtt and the other brokers, and returns the report and
// its charts.
func (b *bench) compareBrokers(ctx context.Context, all []scenario, o options) (string, map[string][]byte, error) {
	kinds, err := selectKinds(o.brokers)
	if err != nil {
		return "", nil, err
	}
	fmt.Fprintln(os.Stderr, "building")
	if err := build(o, b.programs, kinds); err != nil {
		return "", nil, err
	}
	m, err := inspectMachine(b.base)
	if err != nil {
		return "", nil, err
	}
	t := newTable(kinds)
	t.finished = b.rounds(ctx, t, all, o)
	m.versions = versions(o.module, kinds)
	m.loadAfter = loadAverage()
	charts, err := t.charts()
	return report(t, m, o), charts, err
}

func selectKinds(list string) ([]peer.Kind, error) {
	kinds := peer.Kinds()
	if list != "" {
		names := strings.Split(list, ",")
		kinds = slices.DeleteFunc(kinds, func(k peer.Kind) bool { return !slices.Contains(names, k.Name) })
	}
	for program, install := range map[string]string{"mosquitto": "apt-get install mosquitto", "rumqttd": "cargo install rumqttd"} {
		if !slices.ContainsFunc(kinds, func(k peer.Kind) bool { return k.Program == program }) {
			continue
		}
		if _, err := exec.LookPath(program); err != nil {
			fmt.Fprintf(os.Stderr, "skipping %s because it is not on the PATH; to install it, run: %s\n", program, install)
			kinds = slices.DeleteFunc(kinds, func(k peer.Kind) bool { return k.Program == program })
		}
	}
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
		programs = slices.DeleteFunc(programs, func(p string) bool { return p == peer.Ours })
	}
	return peer.Build(o.module, dir, slices.Compact(programs)...)
}

func versions(module string, kinds []peer.Kind) map[string]string {
	v := map[string]string{}
	for _, k := range kinds {
		if v[k.Program] == "" {
			v[k.Program] = peer.Version(module, k.Program)
		}
	}
	return v
}

func matching(filter string) []scenario {
	return slices.DeleteFunc(scenarios(), func(s scenario) bool {
		return !slices.ContainsFunc(strings.Split(filter, ","), func(part string) bool { return strings.Contains(s.name, part) })
	})
}

// rounds runs all rounds and reports whether it finished. It stops early if the time budget runs
// out or the user interrupts it.
func (b *bench) rounds(ctx context.Context, t *table, all []scenario, o options) bool {
	end := time.Now().Add(o.budget)
	for round := range o.rounds {
		for _, s := range all {
			t.scenario(s)
			if s.stores > 0 {
				b.measureDisk(t, s)
			}
			for i := range t.kinds {
				k := t.kinds[(i+round)%len(t.kinds)]
				if !s.runsOn(k) {
					continue
				}
				if ctx.Err() != nil || time.Now().After(end) {
					return false
				}
				runAndRecord(t, s, k, round, func() (*outcome, error) { return b.try(s, k) })
			}
		}
	}
	return true
}

// runAndRecord runs one scenario against one broker and adds the outcome to the table. A failure
// becomes a note in the report and does not stop the benchmark.
func runAndRecord(t *table, s scenario, k peer.Kind, round int, run func() (*outcome, error)) {
	out, err := run()
	if err != nil {
		t.note(s, fmt.Sprintf("%s, round %d: %s", k.Name, round+1, firstLine(err)))
		fmt.Fprintf(os.Stderr, "%d %-12s %-16s failed: %v\n", round+1, s.name, k.Name, err)
		return
	}
	t.add(s, k, out)
	fmt.Fprintf(os.Stderr, "%d %-12s %-16s %s %s, broker %.2f µs/delivery, latency %s µs, generator %.0f %%, others %.0f %%%s\n",
		round+1, s.name, k.Name, number(out.value), s.unit.name, out.perMsg, latencyCell([]*outcome{out}, false),
		100*out.generator, 100*out.others, faultText(out.faults))
}

func (b *bench) try(s scenario, k peer.Kind) (*outcome, error) {
	if s.tls {
		k = k.WithTLS()
	}
	return retryLonger(b, func() (_ *outcome, err error) {
		p, err := peer.Start(k, b.programs, b.base)
		if err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, p.Stop()) }()
		return s.run(b, p)
	})
}

func firstLine(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return line
}
