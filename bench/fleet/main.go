// Command fleet measures the cost of serving device fleets, in which each device has its own topics
// and devices sleep, reconnect together or lose their node. It writes FLEET.md and fleet.csv.
//
//	go run ./fleet                      all scenarios, about 50 minutes
//	go run ./fleet -run sleep -out -    matching scenarios, to standard output
//	go run ./fleet -run aged -out -     the aged cluster, which is idle for 13 minutes
//	go run ./fleet -targets standalone  without mosquitto and RocketMQ
//	go run ./fleet -divide 100 -out -   a smoke test at one hundredth of the size
//	go run ./fleet -devices 1000000     only a large stored fleet, to STORED.md and stored.csv
//	go run ./fleet -connected 200000    only a large node, to CONNECTED.md and connected.csv
//
// Most scenarios run at two or three sizes. The command needs Linux, a limit of 20,000 open files,
// mosquitto on the PATH, and a JDK for RocketMQ.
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
)

type options struct {
	run, targets string
	out, dir     string
	module       string
	binary       string
	divide       int
	devices      int
	connected    int
	profiles     string
	duration     time.Duration
	idle         time.Duration
}

func main() {
	serveIfHost()
	var o options
	flag.StringVar(&o.run, "run", "", "run only the scenarios whose name matches this regular expression")
	flag.StringVar(&o.targets, "targets", strings.Join(allTargets, ","), "comma-separated list of brokers to measure")
	flag.StringVar(&o.out, "out", "", "file to write, or - for standard output (default: FLEET.md, STORED.md or CONNECTED.md)")
	flag.IntVar(&o.devices, "devices", 0, "instead of the usual scenarios, measure this many stored sessions on RocketMQ")
	flag.IntVar(&o.connected, "connected", 0, "instead of the usual scenarios, measure a node with this many connected devices")
	flag.StringVar(&o.profiles, "profiles", "", "with -connected, an existing directory in which to keep the CPU profile of each phase")
	flag.StringVar(&o.dir, "dir", "", "directory on the disk to measure (default: the temporary directory)")
	flag.StringVar(&o.module, "module", ".", "directory of the bench module")
	flag.StringVar(&o.binary, "binary", "", "measure this rocketmqtt binary instead of building one")
	flag.IntVar(&o.divide, "divide", 1, "divide all sizes and the idle time by this number")
	flag.DurationVar(&o.duration, "duration", time.Minute, "duration of the full-load scenario; fixed-rate scenarios run for a sixth of it")
	// A starting node skips retained history only once that is about 11 minutes old.
	flag.DurationVar(&o.idle, "idle", 13*time.Minute, "how long the aged cluster is idle before its last measurements")
	flag.Parse()
	if err := run(o); err != nil {
		fmt.Fprintln(os.Stderr, "fleet:", err)
		os.Exit(1)
	}
}

// scenario is a workload with its description for the report.
type scenario struct {
	name, title, about string
	// the unit of work by which CPU time is divided in the report, such as "device"
	per     string
	targets []string
	sizes   []int
	run     func(l *lab, size int)
	// the figures that the report's table shows
	columns []string
	// the table has a line for each figure instead of each case; requires a single target
	transposed bool
}

func scenarios() []scenario {
	return []scenario{sleeping, returning, storm, nodeLoss, firmware, pointToPoint, fanIn, fullLoad, scaleOut, bystander, aged}
}

func run(o options) (err error) {
	pattern, err := regexp.Compile(o.run)
	if err != nil {
		return err
	}
	targets := strings.Split(o.targets, ",")
	if i := slices.IndexFunc(targets, func(t string) bool { return !slices.Contains(allTargets, t) }); i >= 0 {
		return fmt.Errorf("unknown target %q; valid targets are %s", targets[i], strings.Join(allTargets, ", "))
	}

	selected, out, err := o.selectScenarios()
	if err != nil {
		return err
	}

	b := &bench{options: o}
	b.base, err = os.MkdirTemp(o.dir, "rocketmqtt-fleet-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.close()) }()
	if err := b.build(); err != nil {
		return err
	}
	var results report
	var failures error
	for _, s := range selected {
		if !pattern.MatchString(s.name) {
			continue
		}
		var rows []row
		for _, target := range targets {
			for _, size := range s.sizes {
				if slices.Contains(s.targets, target) {
					more, err := b.runScenario(&s, target, size)
					rows, failures = append(rows, more...), errors.Join(failures, err)
				}
			}
		}
		results.add(&s, rows)
	}
	return errors.Join(failures, results.save(cmp.Or(o.out, out), b.header()))
}

// selectScenarios returns the scenarios that -run chooses from, and the default name of the report.
func (o *options) selectScenarios() (selected []scenario, out string, err error) {
	switch {
	case o.connected != 0 && (o.devices != 0 || o.binary != ""):
		return nil, "", errors.New("-connected cannot be combined with -devices or -binary")
	case o.connected != 0 && o.connected < minConnectedDevices:
		return nil, "", fmt.Errorf("-connected must be at least %d", minConnectedDevices)
	case o.connected != 0:
		return connectedScenarios(o.connected), "CONNECTED.md", nil
	case o.devices != 0 && o.devices < minStoredDevices:
		return nil, "", fmt.Errorf("-devices must be at least %d", minStoredDevices)
	case o.devices != 0:
		return []scenario{storedScenario(o.devices)}, "STORED.md", nil
	}
	return scenarios(), "FLEET.md", nil
}

func (b *bench) build() error {
	if b.connected != 0 { // this program is the node
		return nil
	}
	return peer.BuildOrLink(b.module, b.base, b.binary)
}
