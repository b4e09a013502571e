// Command waits counts how often each operation waits for the disk or for RocketMQ. It delays every
// sync of a standalone broker, and every round trip between two nodes and a real RocketMQ, and
// writes the duration of each operation to WAITS.md as a multiple of that delay.
//
//	go run ./waits                                   both stores, about 5 minutes
//	go run ./waits -targets standalone -run Window   matching operations, to standard output
//	go run ./waits -delay 5ms -binary ../old         another delay and another build
//
// The command needs Linux, strace on the PATH, and a JDK for RocketMQ.
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/rocketmq"
)

const (
	standalone = "standalone"
	onRocketMQ = "rocketmq"
	allTargets = standalone + "," + onRocketMQ

	defaultDelay = 20 * time.Millisecond
)

type options struct {
	run, targets   string
	out, dir       string
	module, binary string
	delay          time.Duration
}

func main() {
	var o options
	flag.StringVar(&o.run, "run", "", "measure only the operations whose name matches this regular expression")
	flag.StringVar(&o.targets, "targets", allTargets, "comma-separated list of stores to measure")
	flag.DurationVar(&o.delay, "delay", defaultDelay, "delay of each sync or round trip")
	flag.StringVar(&o.out, "out", "", "file to write, or - for standard output (default: WAITS.md for a full run)")
	flag.StringVar(&o.dir, "dir", "", "directory on the disk to measure (default: the temporary directory)")
	flag.StringVar(&o.module, "module", ".", "directory of the bench module")
	flag.StringVar(&o.binary, "binary", "", "measure this rocketmqtt binary instead of building one")
	flag.Parse()
	if o.run == "" && o.targets == allTargets && o.delay == defaultDelay && o.binary == "" {
		o.out = cmp.Or(o.out, "WAITS.md")
	}
	if err := run(o); err != nil {
		fmt.Fprintln(os.Stderr, "waits:", err)
		os.Exit(1)
	}
}

func run(o options) (err error) {
	pattern, err := regexp.Compile(o.run)
	if err != nil {
		return err
	}
	if o.delay <= 0 {
		return errors.New("-delay must be positive")
	}
	r := report{options: o, targets: strings.Split(o.targets, ",")}
	for _, target := range r.targets {
		if target != standalone && target != onRocketMQ {
			return fmt.Errorf("unknown target %q; valid targets are %s", target, allTargets)
		}
	}
	r.operations = slices.DeleteFunc(operations(), func(op operation) bool { return !pattern.MatchString(op.name) })

	base, err := os.MkdirTemp(o.dir, "rocketmqtt-waits-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(base)) }()
	if err := peer.BuildOrLink(o.module, base, o.binary); err != nil {
		return err
	}
	r.version = peer.Version(o.module, base, peer.Ours)
	for _, target := range r.targets {
		column, err := measure(target, base, o.delay, r.operations)
		if err != nil {
			return fmt.Errorf("%s: %w", target, err)
		}
		r.columns = append(r.columns, column)
	}
	if o.out == "" || o.out == "-" {
		_, err = fmt.Print(r.String())
		return err
	}
	return os.WriteFile(o.out, []byte(r.String()), 0o644) //nolint:gosec // the report is public
}

// measure starts the brokers of a target, and returns the sorted durations of each operation.
func measure(target, base string, delay time.Duration, all []operation) (column [][]time.Duration, err error) {
	const defaultWindow = "maxInflightQoS2=20"
	kinds := []peer.Kind{peer.Node(defaultWindow).WithSlowSyncs(delay)}
	if target == onRocketMQ {
		cluster, startErr := rocketmq.Start(base, false, true)
		if startErr != nil {
			return nil, startErr
		}
		defer func() { err = errors.Join(err, cluster.Close()) }()
		relay, err := cluster.StartRelay(delay)
		if err != nil {
			return nil, err
		}
		defer relay.Close()
		node := peer.Node(defaultWindow, "NAMESRV_ADDR="+relay.Namesrv)
		kinds = []peer.Kind{node, node}
	}

	l := &lab{delay: delay}
	for _, k := range kinds {
		node, startErr := peer.Start(k, base, base)
		if startErr != nil {
			return nil, startErr
		}
		defer func() { err = errors.Join(err, node.Stop()) }()
		l.nodes = append(l.nodes, node)
	}
	if target == onRocketMQ {
		l.warmUp()
	}
	for _, op := range all {
		durations := op.run(l)
		if err := l.reset(); err != nil {
			return nil, fmt.Errorf("%s: %w", op.name, err)
		}
		slices.Sort(durations)
		column = append(column, durations)
	}
	return column, nil
}
