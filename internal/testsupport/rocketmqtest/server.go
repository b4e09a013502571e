package rocketmqtest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// a killed broker first recovers its store, which can take over 90 s on a slow, busy machine
	startTimeout = 5 * time.Minute
	stopTimeout  = 60 * time.Second // brokers take up to 20 s
)

// Server is a name server or broker process that can be stopped and restarted with the same ports
// and directories. Methods that modify it must not be called concurrently, but PID and Log may be
// called from any goroutine.
type Server struct {
	Addr string // host:port; unchanged by restarts, changed only by Move
	Name string

	lib        string // directory that holds the jars
	confFlag   string // the flag that names the configuration file
	encodeConf func(map[string]string) []byte
	booted     string // what the server prints when it has started

	c     *Cluster
	dir   string // used as rocketmq.home.dir and user.home
	main  string // Java main class
	heap  []string
	props map[string]string // system properties (-D)
	conf  map[string]string
	ports ports
	// ports used before Move, which stay reserved so that nothing else listens on them
	oldPorts []ports
	// readiness check, run once the server has printed that it booted
	ready   func(ctx context.Context) (bool, error)
	current atomic.Pointer[run] // nil after Stop or Kill
}

// run is one lifetime of the server process.
type run struct {
	cmd *exec.Cmd
	// closed when the process has exited; only then may the field state be read
	exited       chan struct{}
	state        *os.ProcessState
	outputOffset int64 // size of the output file when this run began
}

func (s *Server) output() string { return filepath.Join(s.dir, "stdout.log") }

// Start restarts the server after Stop or Kill, and returns once it is serving and, for a broker,
// registered with the name server. A server that is not ready within startTimeout is killed, and
// the error includes the last lines of its logs.
func (s *Server) Start() error { return s.start(context.Background()) }

func (s *Server) start(ctx context.Context) error {
	if s.current.Load() != nil {
		return fmt.Errorf("start %s: already running", s.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := s.launch(); err != nil {
		return fmt.Errorf("start %s: %w", s.Name, err)
	}
	if err := s.awaitReady(ctx); err != nil {
		_ = s.Kill() // it may have exited already
		return fmt.Errorf("start %s: %w\n%s", s.Name, err, s.Log())
	}
	return nil
}

// launch starts the process without waiting for it to become ready.
func (s *Server) launch() error {
	cmd, err := s.command()
	if err != nil {
		return err
	}
	out, err := os.OpenFile(s.output(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = out.Close() }() // the child has its own file descriptor
	info, err := out.Stat()
	if err != nil {
		return err
	}
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = dieWithTest()
	if err := cmd.Start(); err != nil {
		return err
	}
	l := &run{cmd: cmd, exited: make(chan struct{}), outputOffset: info.Size()}
	go func() { // Kill and Stop wait for this goroutine, and closing the cluster calls Kill.
		_ = cmd.Wait() // the result is in ProcessState
		l.state = cmd.ProcessState
		close(l.exited)
	}()
	s.current.Store(l)
	return nil
}

func (s *Server) command() (*exec.Cmd, error) {
	java, err := Java()
	if err != nil {
		return nil, err
	}
	conf := filepath.Join(s.dir, "server.conf")
	if err := os.WriteFile(conf, s.encodeConf(s.conf), 0o600); err != nil {
		return nil, err
	}
	args := append(jvmFlags(s.c.opts.Benchmark), s.archiveFlags(java)...)
	args = append(args, s.heap...)
	for _, name := range slices.Sorted(maps.Keys(s.props)) {
		args = append(args, "-D"+name+"="+s.props[name])
	}
	args = append(args, "-Drocketmq.home.dir="+s.dir, "-Duser.home="+s.dir, "-cp", filepath.Join(s.lib, "*"), s.main, s.confFlag, conf)
	cmd := exec.CommandContext(context.Background(), java, args...)
	cmd.Dir = s.dir
	// Environment variables meant for an installed RocketMQ must not affect the test servers.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		name, _, _ := strings.Cut(v, "=")
		return name == "NAMESRV_ADDR" || name == "ROCKETMQ_HOME" || name == "CLASSPATH"
	})
	return cmd, nil
}

// jvmFlags returns the flags that RocketMQ's own scripts use for JDK 9 and newer, plus flags that
// favor fast startup or, for a benchmark, steady-state performance. One of the startup flags
// disables bytecode verification, which accounts for a fifth of the startup cost. A later JDK may
// drop that flag, so the JVM is told to ignore unknown flags.
func jvmFlags(benchmark bool) []string {
	flags := []string{
		"--add-exports", "java.base/jdk.internal.ref=ALL-UNNAMED",
		"--add-exports", "java.base/sun.nio.ch=ALL-UNNAMED",
		"--add-opens", "java.base/java.nio=ALL-UNNAMED",
		"--add-opens", "java.base/sun.nio.ch=ALL-UNNAMED",
		"-Xshare:auto", "-XX:-UsePerfData",
	}
	if benchmark {
		return append(flags, "-XX:+UseG1GC")
	}
	return append(flags, quickJVM()...)
}

func quickJVM() []string {
	return []string{
		"-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
		"-XX:+IgnoreUnrecognizedVMOptions", "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote",
	}
}

func (s *Server) awaitReady(ctx context.Context) error {
	l := s.current.Load()
	err := poll(ctx, func() (bool, error) {
		select {
		case <-l.exited:
			return false, fmt.Errorf("process exited: %s", l.state)
		default:
		}
		if booted, err := l.hasPrinted(s.output(), s.booted); !booted || err != nil {
			return false, err
		}
		return s.ready(ctx)
	})
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("not ready after %s", startTimeout)
	}
	return err
}

// hasPrinted reports whether this run has written the given text to the output file.
func (l *run) hasPrinted(output, what string) (bool, error) {
	b, err := os.ReadFile(output)
	return err == nil && strings.Contains(string(b[min(l.outputOffset, int64(len(b))):]), what), err
}

// Kill sends SIGKILL and waits for the process to exit. It returns an error if the process had
// already exited.
func (s *Server) Kill() error {
	l := s.current.Swap(nil)
	if l == nil {
		return fmt.Errorf("kill %s: not running", s.Name)
	}
	err := l.cmd.Process.Kill()
	<-l.exited
	if err != nil {
		return fmt.Errorf("kill %s: process had already exited: %s", s.Name, l.state)
	}
	return nil
}

// Stop sends SIGTERM and waits for the process to exit. A broker first flushes all of its state,
// which takes between 7 s (4.9.7) and 20 s. If the process does not exit within a minute, Stop
// kills it and returns an error.
func (s *Server) Stop() error {
	l := s.current.Swap(nil)
	if l == nil {
		return fmt.Errorf("stop %s: not running", s.Name)
	}
	err := l.cmd.Process.Signal(syscall.SIGTERM)
	if err != nil {
		<-l.exited
		return fmt.Errorf("stop %s: process had already exited: %s", s.Name, l.state)
	}
	_ = l.cmd.Process.Signal(syscall.SIGCONT) // in case it is paused
	timeout := time.NewTimer(stopTimeout)
	defer timeout.Stop()
	select {
	case <-l.exited:
		return nil
	case <-timeout.C:
		_ = l.cmd.Process.Kill()
		<-l.exited
		return fmt.Errorf("stop %s: killed because it was still running %s after SIGTERM", s.Name, stopTimeout)
	}
}

// Pause suspends the process with SIGSTOP. Its connections stay open, but it does not respond until
// Resume.
func (s *Server) Pause() error { return s.signal(syscall.SIGSTOP) }

// Resume continues the process after Pause.
func (s *Server) Resume() error { return s.signal(syscall.SIGCONT) }

func (s *Server) signal(sig syscall.Signal) error {
	l := s.current.Load()
	if l == nil {
		return fmt.Errorf("send %s to %s: not running", sig, s.Name)
	}
	if err := l.cmd.Process.Signal(sig); err != nil {
		return fmt.Errorf("send %s to %s: %w", sig, s.Name, err)
	}
	return nil
}

// Running reports whether the server was started and has not been stopped or killed since.
func (s *Server) Running() bool { return s.current.Load() != nil }

// PID returns the process ID, or 0 if the server is not running.
func (s *Server) PID() int {
	if l := s.current.Load(); l != nil {
		return l.cmd.Process.Pid
	}
	return 0
}

// Property sets a system property (-D) for the next Start. An empty value removes the property.
func (s *Server) Property(name, value string) { set(s.props, name, value) }

// Conf sets a key in the configuration file for the next Start. An empty value removes the key.
func (s *Server) Conf(key, value string) { set(s.conf, key, value) }

func set(m map[string]string, key, value string) {
	if value == "" {
		delete(m, key)
		return
	}
	m[key] = value
}

// close kills the server and releases its ports.
func (s *Server) close() {
	if s.Running() {
		_ = s.Kill()
	}
	for _, p := range append(s.oldPorts, s.ports) {
		p.Close()
	}
}
