// Localcluster is "make cluster". It runs a real RocketMQ and two nodes on this machine until it is
// interrupted, and then deletes their data.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
)

const (
	nodeCount = 2
	portCount = 2 * nodeCount // the MQTT ports, followed by the consoles
)

type options struct {
	meta      bool
	firstPort int
}

func main() {
	meta := flag.String("meta", "", "on or off: the value of enableMetaModule")
	port := flag.String("port", "", "the first of the nodes' ports")
	flag.Parse()
	// Without a handler for SIGPIPE, Ctrl-C in "make cluster | tee log" would skip the cleanup.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	o, err := parseOptions(*meta, *port)
	if err == nil {
		err = errors.Join(checkJava(ctx), checkPorts(o.firstPort))
	}
	if err == nil {
		err = run(ctx, o)
	}
	interrupted := ctx.Err() != nil
	stop()
	if !interrupted {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Println("The cluster has stopped.")
}

func parseOptions(meta, port string) (options, error) {
	if meta != "on" && meta != "off" {
		return options{}, fmt.Errorf("META=%s is not valid: use META=on or META=off", meta)
	}
	const maxPort = 1<<16 - portCount
	first, err := strconv.Atoi(port)
	if err != nil || first < 1 || first > maxPort {
		return options{}, fmt.Errorf("PORT=%s is not valid: use a number from 1 to %d", port, maxPort)
	}
	return options{meta: meta == "on", firstPort: first}, nil
}

func checkJava(ctx context.Context) error {
	const remedy = "Install it, and run make cluster again:\n" +
		"  Debian, Ubuntu: sudo apt-get install default-jdk-headless maven\n" +
		"  Fedora, RHEL:   sudo dnf install maven\n" +
		"  macOS:          brew install --cask temurin@25 && brew install maven\n" +
		"If it is installed outside PATH, set"
	// Java 8 lacks this flag, and macOS has a java command even without a JDK.
	if java, err := rocketmqtest.Java(); err != nil || exec.CommandContext(ctx, java, "--list-modules").Run() != nil {
		return fmt.Errorf("RocketMQ needs a JDK, version 11 or newer. %s JAVA_HOME", remedy)
	}
	if rocketmqtest.Available(rocketmqtest.Default) != nil {
		return fmt.Errorf("RocketMQ is downloaded with Maven, which was not found. %s MAVEN_HOME", remedy)
	}
	return nil
}

func checkPorts(first int) error {
	for port := first; port < first+portCount; port++ {
		l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			return fmt.Errorf("port %d is not available (%w).\nStop the program that uses it, or choose %d other consecutive ports: "+
				"make cluster PORT=%d", port, err, portCount, first%10000+2000)
		}
		_ = l.Close() // nothing was written
	}
	return nil
}

// buildBroker builds ./rocketmqtt, which the printed commands use too, and returns its path.
func buildBroker(ctx context.Context) (string, error) {
	if out, err := exec.CommandContext(ctx, "make", "rocketmqtt").CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the broker: %w\n%s", err, out)
	}
	return filepath.Abs("rocketmqtt")
}

// run returns when ctx is canceled or the cluster has failed.
func run(ctx context.Context, o options) error {
	fmt.Println("[1/4] Building rocketmqtt. The first build takes a few minutes.")
	binary, err := buildBroker(ctx)
	if err != nil {
		return err
	}
	if _, err := rocketmqtest.Cached(rocketmqtest.Default); err == nil {
		fmt.Printf("[2/4] RocketMQ %s is already downloaded.\n", rocketmqtest.Default)
	} else {
		fmt.Printf("[2/4] Downloading RocketMQ %s from Maven Central into your cache directory.\n", rocketmqtest.Default)
	}
	if _, err := rocketmqtest.Fetch(ctx, rocketmqtest.Default); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "rocketmqtt-cluster-")
	if err != nil {
		return err
	}
	defer func() { warnOf(os.RemoveAll(dir)) }()

	fmt.Println("[3/4] Starting RocketMQ's name server and broker.")
	// The nodes warn if RocketMQ keeps messages for less than the 720 hours that a session lasts.
	conf := map[string]string{"fileReservedTime": "720"}
	rocketmq, err := rocketmqtest.LaunchContext(ctx, rocketmqtest.Options{Dir: dir, BrokerConf: conf})
	if err != nil {
		return err
	}
	defer func() { warnOf(rocketmq.Close()) }()

	fmt.Printf("[4/4] Starting %d nodes with enableMetaModule=%v.\n", nodeCount, o.meta)
	var nodes []*node
	for i := range nodeCount {
		n := &node{name: fmt.Sprint("node-", i+1), mqttPort: o.firstPort + i, consolePort: o.firstPort + nodeCount + i}
		if err := n.start(binary, dir, "NAMESRV_ADDR="+rocketmq.Namesrv(), fmt.Sprint("enableMetaModule=", o.meta)); err != nil {
			return err
		}
		defer n.stop()
		if err := n.awaitReady(ctx); err != nil {
			return err
		}
		nodes = append(nodes, n)
	}
	printInstructions(nodes, rocketmq.Namesrv(), dir)

	// The cluster outlives a single node, so that the user can try a failover.
	for _, n := range nodes {
		select {
		case <-n.exited:
		case <-ctx.Done():
			fmt.Println("\nStopping the nodes and RocketMQ.")
			return ctx.Err()
		}
	}
	return errors.New("all nodes have exited")
}

func printInstructions(nodes []*node, namesrv, dir string) {
	fmt.Print("\nThe cluster is ready.\n\n")
	for _, n := range nodes {
		fmt.Printf("  %s    MQTT 127.0.0.1:%d, console %s, pid %d\n", n.name, n.mqttPort, n.consoleURL(), n.cmd.Process.Pid)
	}
	fmt.Printf(`  RocketMQ  NAMESRV_ADDR=%s
  Logs      %s

In another terminal, publish on one node and receive on the other:

  ./rocketmqtt pub -p %d -t hello/cluster -q 1 -m 'across the nodes'
  ./rocketmqtt sub -p %d -t 'hello/#' -v --from 1h
`, namesrv, dir, nodes[0].mqttPort, nodes[1].mqttPort)

	printOperatorCommands(nodes[0], nodes[1])
	fmt.Println("\nThe nodes' warnings and errors appear below. Ctrl-C stops everything and deletes the data.")
}

// printOperatorCommands prints commands that ask one node about the other.
func printOperatorCommands(asked, other *node) {
	fmt.Printf(`
Either node answers for the whole cluster. Connect a device to %[2]s, and leave it running:

  ./rocketmqtt sub -p %[3]d -i pump-7 -c -q 1 -t 'hello/#'

Then open %[4]s/nodes, or ask %[1]s with these commands:

  ./rocketmqtt nodes --console %[4]s
  ./rocketmqtt clients show pump-7 --console %[4]s
  ./rocketmqtt clients disconnect pump-7 --yes --console %[4]s

To see %[2]s fail, run "kill -9 %[5]d", and list the nodes again after 10 s.
`, asked.name, other.name, other.mqttPort, asked.consoleURL(), other.cmd.Process.Pid)
}

func warnOf(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "failed to clean up:", err)
	}
}
