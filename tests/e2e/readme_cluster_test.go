//go:build linux && (rocketmq || long)

package e2e

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestReadmeCluster(t *testing.T) {
	c := startReadmeCluster(t, "cluster")
	c.crossNodes()
	c.operateFromOneNode()
	watcher := mqtttest.Connect(t, c.addr(1), mqtttest.Hello("watcher"))
	watcher.Subscribe("hello/will", 1)
	device := mqtttest.Connect(t, c.addr(0), mqtttest.Hello("device", withWill))
	device.PublishRetained("hello/state", "on", 1)
	device.Drop()
	watcher.ReceiveMessage("hello/will", "gone", 1)
	watcher.Subscribe("hello/state", 1)
	watcher.ReceiveMessage("hello/state", "on", 1)
	c.interrupt()
}

func TestReadmeClusterWithoutMeta(t *testing.T) {
	c := startReadmeCluster(t, "cluster without meta")
	c.crossNodes()
	c.operateFromOneNode()
	wantRefused(t, c.addr(0), mqtttest.Hello("device", withWill), mqtt.ImplementationSpecific)
	device := mqtttest.Connect(t, c.addr(1), mqtttest.Hello("device"))
	device.MustSend(&mqtt.Publish{Topic: []byte("hello/state"), Payload: []byte("on"), Retain: true})
	if d := mqtttest.Expect[mqtt.Disconnect](device); d.Code != mqtt.RetainNotSupported {
		t.Errorf("got %+v, want Retain Not Supported", d)
	}
	c.await(`node-1: .*level=ERROR.*hello/will.*enableMetaModule`)
	c.await(`node-2: .*level=ERROR.*hello/state.*enableMetaModule`)
	c.interrupt()
}

func TestClusterInterruptedDuringStartup(t *testing.T) {
	c := startReadmeCluster(t, "cluster")
	c.await("Starting RocketMQ")
	testutil.Eventually(t, "a JVM is running", func() bool { return len(c.processes()) > 0 })
	c.interrupt()
}

func TestClusterSaysWhatToDo(t *testing.T) {
	busy, err := net.Listen("tcp", porttest.Addr(t))
	testutil.Must(t, err)
	defer busy.Close()
	_, port, _ := net.SplitHostPort(busy.Addr().String())
	for command, want := range map[string]string{
		"make cluster PORT=" + port: "(?s)port " + port + " is not available.*make cluster PORT=",
		"make cluster META=false":   "use META=on or META=off",

		"go run -exec 'env PATH= JAVA_HOME=' ./tests/localcluster -meta on -port " + port: "(?s)needs a JDK.*apt-get install",
	} {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", command)
		cmd.Dir = repository
		if out, err := cmd.CombinedOutput(); err == nil || !regexp.MustCompile(want).Match(out) {
			t.Errorf("%s: %v, want a failure with %q:\n%s", command, err, want, out)
		}
	}
}

func withWill(p *mqtt.Connect) {
	p.HasWill, p.Will = true, mqtt.Will{Topic: []byte("hello/will"), Payload: []byte("gone"), QoS: 1}
}

// readmeCluster is a run of "make cluster" with reserved ports and its own temporary directory.
type readmeCluster struct {
	*shell
	firstPort int
	dir       string
}

func startReadmeCluster(t *testing.T, marker string) *readmeCluster {
	ports, err := porttest.Reserve(4)
	testutil.Must(t, err)
	t.Cleanup(ports.Close)
	dir, err := os.MkdirTemp("", "readme") // t.TempDir is too long for the path of a socket
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, os.RemoveAll(dir)) })
	command := findIn(t, "README.md", codeBlock(marker))[0]
	s := startShell(t, "exec "+command, fmt.Sprint("PORT=", ports.First), "TMPDIR="+dir)
	return &readmeCluster{shell: s, firstPort: ports.First, dir: dir}
}

func (c *readmeCluster) addr(node int) string { return fmt.Sprint("127.0.0.1:", c.firstPort+node) }

// crossNodes runs the README's pub and sub commands, which the cluster must have printed too.
func (c *readmeCluster) crossNodes() {
	c.await("Ctrl-C stops")
	doc := readExample(c.t, "cluster")
	standard, err := strconv.Atoi(findIn(c.t, "Makefile", `\nPORT +\?= (\d+)`)[0])
	testutil.Must(c.t, err)
	commands := strings.NewReplacer(
		fmt.Sprint("pub -p ", standard), fmt.Sprint("pub -p ", c.firstPort),
		fmt.Sprint("sub -p ", standard+1), fmt.Sprint("sub -p ", c.firstPort+1),
	).Replace(doc.client)
	for line := range strings.Lines(commands) {
		if !strings.Contains(c.String(), line) {
			c.t.Fatalf("the cluster did not print %q", line)
		}
	}
	client := startShell(c.t, commands)
	testutil.Eventually(c.t, doc.printed, func() bool { return strings.Contains(client.String(), doc.printed+"\n") })
}

// operateFromOneNode runs the printed commands that ask node-1 about a client of node-2.
func (c *readmeCluster) operateFromOneNode() {
	device := mqtttest.Connect(c.t, c.addr(1), mqtttest.Hello("pump-7"))
	for _, step := range []struct{ command, want string }{
		{"nodes", "node-2"}, {"clients show", "node-2"}, {"clients disconnect", "pump-7"},
	} {
		line := regexp.MustCompile(`\./rocketmqtt ` + step.command + ` .*`).FindString(c.String())
		testutil.Eventually(c.t, step.command+" prints "+step.want, func() bool {
			cmd := exec.CommandContext(c.t.Context(), "sh", "-c", line)
			cmd.Dir = repository
			out, err := cmd.CombinedOutput()
			return err == nil && strings.Contains(string(out), step.want)
		})
	}

	if d := mqtttest.Expect[mqtt.Disconnect](device); d.Code != mqtt.AdministrativeAction {
		c.t.Errorf("got %+v, want Administrative Action", d)
	}
}

// interrupt does what Ctrl-C does, and checks that no process or file is left.
func (c *readmeCluster) interrupt() {
	c.signal(syscall.SIGINT)
	testutil.Receive(c.t, c.exited)
	c.await("The cluster has stopped")
	files, err := os.ReadDir(c.dir)
	if left := c.processes(); err != nil || len(files) > 0 || len(left) > 0 {
		c.t.Errorf("files %v (%v) and processes %q are left", files, err, left)
	}
}

// processes returns the command lines that mention the cluster's directory.
func (c *readmeCluster) processes() (found []string) {
	paths, err := filepath.Glob("/proc/[0-9]*/cmdline")
	testutil.Must(c.t, err)
	for _, path := range paths {
		if line, err := os.ReadFile(path); err == nil && strings.Contains(string(line), c.dir) {
			found = append(found, string(line))
		}
	}
	return found
}
