//go:build linux && long

package e2e

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// appKind is a small program in the directory apps, with one MQTT version. Unlike a driver, an app
// keeps its library's defaults, and reconnects only if the library's README shows how.
//
// An app connects as the user "app", with the settings in the environment variables that app.start
// lists. Its will is a retained "offline". After each connect, it publishes a retained "online",
// and subscribes. It reads these commands:
//
//	publish TOPIC QOS PAYLOAD
//	subscribe FILTER
//
// It prints these lines:
//
//	connected
//	message PAYLOAD
//	refused          the library has reported the broker's refusal of a publish
//	error TEXT       only for the test's log
type appKind struct {
	library    string
	version    mqtt.Version
	reconnects bool
	command    func(*testing.T) *exec.Cmd
}

func (k appKind) name() string {
	if k.version == mqtt.V5 {
		return k.library + "-5"
	}
	return k.library + "-3"
}

// buildApps compiles the apps that need it, and returns each app with both MQTT versions.
func buildApps(t *testing.T) (kinds []appKind) {
	dir, jars := t.TempDir(), filepath.Join(installed(t, "java", "jars.sha256"), "*")
	for _, build := range [][]string{
		{"cc", "-o", dir + "/libmosquitto", "apps/libmosquitto.c", "-lmosquitto", "-pthread"},
		{"go", "build", "-tags", "long", "-o", dir, "./apps/pahogo"},
		{"javac", "-cp", jars, "-sourcepath", "apps", "-d", dir, "apps/PahoJava.java"},
	} {
		if out, err := exec.CommandContext(t.Context(), program(t, build[0]), build[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v; get the libraries with: make tools-long AREA=clients\n%s", build[0], err, out)
		}
	}

	run := func(name string, args ...string) func(*testing.T) *exec.Cmd {
		return func(t *testing.T) *exec.Cmd { return exec.CommandContext(t.Context(), program(t, name), args...) }
	}
	java := func(mode string) func(*testing.T) *exec.Cmd {
		return run("java", "-Xmx96m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData",
			"-cp", dir+":"+jars, "PahoJava", mode)
	}
	for _, k := range []appKind{
		{library: "mqttjs", reconnects: true, command: func(t *testing.T) *exec.Cmd { return node(t, "apps/mqttjs.js") }},
		{library: "nodered", reconnects: true, command: func(t *testing.T) *exec.Cmd { return node(t, "apps/nodered.js", t.TempDir()) }},
		{library: "python", reconnects: true, command: func(t *testing.T) *exec.Cmd { return python(t, "apps/paho_python.py") }},
		{library: "go", reconnects: true, command: run(dir + "/pahogo")},
		{library: "libmosquitto", reconnects: true, command: run(dir + "/libmosquitto")},
		{library: "java", command: java("defaults")},
		// Paho's README shows no reconnection, but our manual turns it on.
		{library: "java-reconnect", reconnects: true, command: java("reconnect")},
	} {
		for _, k.version = range []mqtt.Version{mqtt.V311, mqtt.V5} {
			kinds = append(kinds, k)
		}
	}
	return kinds
}

// app is a running app. Its counts span restarts.
type app struct {
	appKind
	commands chan string // the test never waits for an app that has stopped reading

	// Only the test's goroutine uses these.
	clientID string
	process  *os.Process
	kill     func()

	mu     sync.Mutex
	lines  map[string]int // how often the app has printed each line
	errors []string       // the distinct lines of other kinds, in order
	state  appState
}

type appState int

const (
	appStarting appState = iota // it has printed nothing yet
	appRunning
	appExited
)

const (
	// maxCommands is more than the number of seconds that an event takes.
	maxCommands = 1000
	maxErrors   = 8
)

func newApp(k appKind) *app {
	return &app{appKind: k, commands: make(chan string, maxCommands), lines: map[string]int{}}
}

func (a *app) statusTopic() string { return "status/" + a.name() }

// start runs the app until kill is called or the test ends.
func (a *app) start(t *testing.T, clientID, addr string, e *event) {
	_, port, err := net.SplitHostPort(addr)
	testutil.Must(t, err)
	persistent := ""
	if e.persistent {
		persistent = "yes"
	}
	cmd := a.command(t)
	cmd.Env = append(cmd.Environ(),
		"PORT="+port, fmt.Sprintf("VERSION=%d", a.version), "CLIENT_ID="+clientID, "PERSISTENT="+persistent,
		"STATUS_TOPIC="+a.statusTopic(), "FILTERS="+strings.Join(e.allFilters(), ","), fmt.Sprintf("QOS=%d", e.qos()))
	cmd.SysProcAttr = broker.DieWithTest()
	in, err := cmd.StdinPipe()
	testutil.Must(t, err)
	out, err := cmd.StdoutPipe()
	testutil.Must(t, err)
	cmd.Stderr = cmd.Stdout
	testutil.Must(t, cmd.Start())
	a.setState(appStarting)

	var running sync.WaitGroup
	ended := make(chan struct{})
	running.Go(func() { a.writeCommands(in, ended) })
	running.Go(func() {
		defer close(ended)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			a.record(lines.Text())
		}
		a.setState(appExited)
	})
	a.clientID, a.process = clientID, cmd.Process
	a.kill = sync.OnceFunc(func() {
		_ = cmd.Process.Kill() // it may have exited
		running.Wait()
		_ = cmd.Wait() // it was killed
	})
	t.Cleanup(a.kill)
}

func (a *app) writeCommands(in io.Writer, ended <-chan struct{}) {
	for {
		select {
		case lines := <-a.commands:
			_, _ = io.WriteString(in, lines) // fails only if the app has exited
		case <-ended:
			return
		}
	}
}

// publish makes the app publish the payloads one after the other, without waiting in between.
func (a *app) publish(topic string, qos byte, payloads ...string) {
	var lines strings.Builder
	for _, payload := range payloads {
		fmt.Fprintf(&lines, "publish %s %d %s\n", topic, qos, payload)
	}
	a.commands <- lines.String()
}

func (a *app) subscribe(filter string) { a.commands <- "subscribe " + filter + "\n" }

func (a *app) record(line string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lines[line]++
	a.state = appRunning
	word, _, _ := strings.Cut(line, " ")
	isExpected := word == "connected" || word == "message" || word == "input" || word == "refused"
	if !isExpected && a.lines[line] == 1 && len(a.errors) < maxErrors {
		a.errors = append(a.errors, line)
	}
}

// count returns how often the app has printed the line that consists of these words.
func (a *app) count(words ...string) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.lines[strings.Join(words, " ")]
}

func (a *app) setState(state appState) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.state = state
}

func (a *app) is(state appState) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.state == state
}

// history describes what the app has gone through, for the test's log.
func (a *app) history() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return fmt.Sprintf("connects=%d exited=%t output=%.200q", a.lines["connected"], a.state == appExited, a.errors)
}
