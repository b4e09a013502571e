// Package broker runs an MQTT broker as a separate process for tests. The broker is either this
// repository's rocketmqtt or, for comparison, mosquitto. It can be stopped, killed, and restarted
// with the same data directory and ports.
//
// Methods fail the test on error, so they must be called on the test's goroutine. RSS, PID and Log
// may be called from any goroutine.
package broker

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
)

// Kind identifies a broker implementation.
type Kind string

// The supported brokers.
const (
	Rocketmqtt Kind = "rocketmqtt"
	Mosquitto  Kind = "mosquitto"
)

// KindEnv names the environment variable that selects the broker that Start runs. Set it to
// "mosquitto" to validate a new test against an independent broker.
const KindEnv = "TEST_ROCKETMQTT_BROKER"

// NamesrvEnv names the environment variable that holds the address of a RocketMQ name server. If it
// is set, every rocketmqtt in every suite runs on that RocketMQ. Tests of retained messages, will
// messages, the embedded log and its quotas fail in that mode.
const NamesrvEnv = "TEST_ROCKETMQTT_NAMESRV"

const (
	startTimeout = 90 * time.Second
	stopTimeout  = 30 * time.Second
	pollInterval = 5 * time.Millisecond
	tailLines    = 40
)

// Options configures a broker. The zero value runs rocketmqtt, or the broker named in KindEnv, in a
// temporary directory that is removed when the test ends.
type Options struct {
	Kind Kind
	Set  []string // key=value pairs for rocketmqtt's --set flag
	Conf []string // additional lines for mosquitto.conf
	Dir  string   // data directory

	Flags        []string // additional flags for rocketmqtt serve
	ListenerConf []string // additional lines for mosquitto's TCP listener

	// Cluster is the RocketMQ cluster that the node runs on. The meta module is disabled unless Set
	// enables it. If Cluster is nil, the node uses the name server in NamesrvEnv or, if that
	// variable is not set, the embedded log.
	Cluster *rocketmqtest.Cluster
	// Namesrv replaces the address of the cluster's name server, for a node behind a relay.
	Namesrv string
	// Timers configures failure detection on RocketMQ. If it is nil, the production defaults apply.
	Timers Timers

	// MaxOpenFiles limits the process's file descriptors. If it is 0, the test's limit is
	// inherited.
	MaxOpenFiles int

	// Program is the path of a rocketmqtt binary to run instead of the one built from this working
	// tree; see Released.
	Program string

	// NoRace runs a binary without the race detector even if the test itself was built with it. Use
	// it for measurements and for nodes that read a lot of data.
	NoRace bool

	// Exporter enables the metrics and health endpoints at Broker.Exporter.
	Exporter bool

	// AllowErrors is for tests that deliberately make the broker log errors.
	AllowErrors bool
}

// Broker is a broker process. TCP and WS are its host:port addresses, which do not change across
// restarts. Exporter is the address of its metrics endpoint if Options.Exporter is set.
type Broker struct {
	TCP, WS, Exporter string

	t       testing.TB
	opts    Options
	logPath string
	swapped bool // see Swap
	run     atomic.Pointer[run]
}

// run is one lifetime of the broker process.
type run struct {
	cmd *exec.Cmd
	// closed when the process has exited; only then may the field state be read
	exited    chan struct{}
	state     *os.ProcessState
	logOffset int64 // size of the log file when this run began
}

// Start starts a broker and returns once it accepts connections. When the test ends, the broker is
// stopped, and the test fails if the broker exits with a non-zero status, has logged an error, or
// has reported a data race.
func Start(t testing.TB, o Options) *Broker {
	t.Helper()
	b := newBroker(t, o)
	b.Start()
	return b
}

// ExpectRefusal starts a broker that must fail before it is ready, and returns its log.
func ExpectRefusal(t testing.TB, o Options) string {
	t.Helper()
	o.AllowErrors = true
	b := newBroker(t, o)
	b.Launch()
	r := b.run.Load()
	select {
	case <-r.exited:
	case <-time.After(startTimeout):
		t.Fatalf("%s is still running after %s\n%s", b.opts.Kind, startTimeout, b.Log())
	}
	b.run.Store(nil)
	if r.state.Success() || b.ready(r) {
		t.Fatalf("%s did not refuse to start: %s\n%s", b.opts.Kind, r.state, b.Log())
	}
	return b.Log()
}

func newBroker(t testing.TB, o Options) *Broker {
	t.Helper()
	if o.Kind == "" {
		o.Kind = Kind(os.Getenv(KindEnv))
	}
	if o.Kind == "" {
		o.Kind = Rocketmqtt
	}
	if o.Namesrv == "" && o.Cluster == nil {
		o.Namesrv = os.Getenv(NamesrvEnv)
	}
	if o.Dir == "" {
		o.Dir = t.TempDir()
	}
	b := &Broker{
		TCP: porttest.Addr(t), WS: porttest.Addr(t), Exporter: porttest.Addr(t),
		t: t, opts: o, logPath: filepath.Join(t.TempDir(), string(o.Kind)+".log"),
	}
	t.Cleanup(b.cleanup)
	return b
}

// Kind returns which broker implementation is running.
func (b *Broker) Kind() Kind { return b.opts.Kind }

// WSURL returns the URL for WebSocket clients.
func (b *Broker) WSURL() string { return "ws://" + b.WS + "/mqtt" }

// Start restarts the broker after Stop or Kill.
func (b *Broker) Start() {
	b.t.Helper()
	b.Launch()
	b.AwaitReady()
}

// Swap starts rocketmqtt in place of a mosquitto that has stopped, with nothing but its
// mosquitto.conf.
func (b *Broker) Swap() {
	b.t.Helper()
	b.opts.Kind, b.swapped = Rocketmqtt, true
	b.Start()
}

// Launch is like Start, but does not wait until the broker is ready.
func (b *Broker) Launch() {
	b.t.Helper()
	cmd, err := b.command("serve")
	if err != nil {
		b.t.Fatal(err)
	}
	cmd.Args = append(cmd.Args, b.opts.Flags...)
	log, err := os.OpenFile(b.logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		b.t.Fatal(err)
	}
	defer func() { _ = log.Close() }() // the child has its own file descriptor
	info, err := log.Stat()
	if err != nil {
		b.t.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = DieWithTest()
	if err := cmd.Start(); err != nil {
		b.t.Fatalf("start %s: %v", b.opts.Kind, err)
	}
	r := &run{cmd: cmd, exited: make(chan struct{}), logOffset: info.Size()}
	go func() {
		_ = cmd.Wait() // the result is in ProcessState
		r.state = cmd.ProcessState
		close(r.exited)
	}()
	b.run.Store(r)
}

// AwaitReady waits until the broker accepts connections.
func (b *Broker) AwaitReady() {
	b.t.Helper()
	r := b.run.Load()
	deadline := time.After(startTimeout)
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case <-r.exited:
			b.t.Fatalf("%s exited before it was ready: %s\n%s", b.opts.Kind, r.state, b.Log())
		case <-deadline:
			b.t.Fatalf("%s is not ready after %s\n%s", b.opts.Kind, startTimeout, b.Log())
		case <-tick.C:
			if b.ready(r) {
				return
			}
		}
	}
}

func (b *Broker) ready(r *run) bool {
	if b.opts.Kind == Rocketmqtt {
		log, err := os.ReadFile(b.logPath)
		return err == nil && strings.Contains(string(log[min(r.logOffset, int64(len(log))):]), "msg=ready")
	}
	for _, addr := range []string{b.TCP, b.WS} {
		nc, err := net.DialTimeout("tcp", addr, time.Second)
		if err != nil {
			return false
		}
		_ = nc.Close()
	}
	return true
}

// Stop sends SIGTERM and waits for the broker to exit. It fails the test unless the exit status is
// 0.
func (b *Broker) Stop() {
	b.t.Helper()
	if err := b.stop(); err != nil {
		b.t.Fatalf("%v\n%s", err, b.Log())
	}
}

func (b *Broker) stop() error {
	r := b.run.Swap(nil)
	if r == nil {
		return nil
	}
	_ = r.cmd.Process.Signal(syscall.SIGCONT) // in case it is paused
	if err := r.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		<-r.exited
		return fmt.Errorf("%s had already exited before it was stopped: %s", b.opts.Kind, r.state)
	}
	_ = r.cmd.Process.Signal(syscall.SIGCONT) // in case it is paused
	select {
	case <-r.exited:
	case <-time.After(stopTimeout):
		_ = r.cmd.Process.Signal(syscall.SIGQUIT) // makes a Go program dump its goroutines
		select {
		case <-r.exited:
		case <-time.After(time.Second):
			_ = r.cmd.Process.Kill()
			<-r.exited
		}
		return fmt.Errorf("%s did not stop within %s", b.opts.Kind, stopTimeout)
	}
	if code := r.state.ExitCode(); code != 0 {
		return fmt.Errorf("%s stopped with %s", b.opts.Kind, r.state)
	}
	return nil
}

// Kill sends SIGKILL and waits for the broker to exit. It fails the test if the broker had already
// exited.
func (b *Broker) Kill() {
	b.t.Helper()
	r := b.run.Swap(nil)
	if r == nil {
		b.t.Fatalf("%s is not running", b.opts.Kind)
	}
	err := r.cmd.Process.Kill()
	<-r.exited
	if err != nil {
		b.t.Fatalf("%s had already exited: %s\n%s", b.opts.Kind, r.state, b.Log())
	}
}

// Pause sends SIGSTOP and returns once the process is suspended. Its connections stay open and
// clients can still write to them, but the broker does not respond until Resume.
func (b *Broker) Pause() {
	b.t.Helper()
	b.signal(syscall.SIGSTOP)
	deadline := time.After(stopTimeout)
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		paused, err := b.isPaused()
		if err != nil {
			b.t.Fatal(err)
		}
		if paused {
			return
		}
		select {
		case <-deadline:
			b.t.Fatalf("%s is still running %s after SIGSTOP", b.opts.Kind, stopTimeout)
		case <-tick.C:
		}
	}
}

// Resume continues the process after Pause.
func (b *Broker) Resume() {
	b.t.Helper()
	b.signal(syscall.SIGCONT)
}

// Reload sends SIGHUP. It does not wait for the broker to read its files.
func (b *Broker) Reload() {
	b.t.Helper()
	b.signal(syscall.SIGHUP)
}

func (b *Broker) signal(sig syscall.Signal) {
	b.t.Helper()
	if r := b.run.Load(); r == nil {
		b.t.Fatalf("%s is not running", b.opts.Kind)
	} else if err := r.cmd.Process.Signal(sig); err != nil {
		b.t.Fatalf("send %v to %s: %v", sig, b.opts.Kind, err)
	}
}

// Dir returns the broker's data directory.
func (b *Broker) Dir() string { return b.opts.Dir }

// PID returns the process ID, or 0 if the broker is not running.
func (b *Broker) PID() int {
	if r := b.run.Load(); r != nil {
		return r.cmd.Process.Pid
	}
	return 0
}

// Log returns the last lines of the broker's log, which spans restarts.
func (b *Broker) Log() string {
	log, err := os.ReadFile(b.logPath)
	if err != nil {
		return err.Error()
	}
	lines := strings.SplitAfter(strings.TrimRight(string(log), "\n"), "\n")
	return strings.Join(lines[max(0, len(lines)-tailLines):], "")
}

// forbiddenLogTexts returns the strings that fail the test if they appear in rocketmqtt's log.
func (b *Broker) forbiddenLogTexts() []string {
	all := []string{"DATA RACE", "panic:", "fatal error:"}
	if !b.opts.AllowErrors {
		all = append(all, "level=ERROR")
	}
	return all
}

func (b *Broker) cleanup() {
	if err := b.stop(); err != nil {
		b.t.Errorf("%v", err)
	}
	log, err := os.ReadFile(b.logPath)
	if err != nil {
		b.t.Error(err)
	}
	if b.opts.Kind == Rocketmqtt {
		for _, fault := range b.forbiddenLogTexts() {
			if at := strings.Index(string(log), fault); at >= 0 {
				b.t.Errorf("the broker logged %q:\n%s", fault, log[max(0, at-300):min(len(log), at+4000)])
			}
		}
	}
	if b.t.Failed() {
		b.t.Logf("last lines of the %s log:\n%s", b.opts.Kind, b.Log())
	}
}
