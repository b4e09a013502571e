package peer

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

const (
	startTimeout = 3 * time.Minute // a node of an aged cluster reads its system logs first
	stopTimeout  = 10 * time.Second
	pollInterval = 5 * time.Millisecond
	logTail      = 2000 // bytes
)

// Process is a running broker with its own directory.
type Process struct {
	Addr    netip.AddrPort
	TLS     *tls.Config // for clients; nil unless the Kind was created by WithTLS
	Metrics string      // URL of the metrics endpoint; empty unless the Kind was created by Node

	args   []string
	cmd    *exec.Cmd
	dir    string
	exited chan struct{}
}

// Start starts a broker and returns once it accepts connections. The broker's files are created
// under the base directory.
func Start(k Kind, programs, base string) (*Process, error) {
	dir, err := os.MkdirTemp(base, k.Program+"-")
	if err != nil {
		return nil, err
	}
	p := &Process{dir: dir}
	if err := p.prepare(k, programs); err != nil {
		_ = os.RemoveAll(dir)
		return nil, fmt.Errorf("start %s: %w", k.Name, err)
	}
	if err := p.run(); err != nil {
		return nil, errors.Join(fmt.Errorf("start %s: %w", k.Name, err), p.Stop())
	}
	return p, nil
}

// Restart stops the broker and starts it again with the same data. It returns the startup time.
func (p *Process) Restart() (time.Duration, error) {
	if err := p.end(syscall.SIGTERM); err != nil {
		return 0, err
	}
	began := time.Now()
	err := p.run()
	return time.Since(began), err
}

// Crash kills the broker with SIGKILL. The caller must then call Resume or Stop.
func (p *Process) Crash() {
	_ = p.cmd.Process.Kill() // it may already have exited
	<-p.exited
	p.cmd = nil
}

// Shutdown stops the broker gracefully, and keeps its files for Resume.
func (p *Process) Shutdown() error {
	err := p.end(syscall.SIGTERM)
	p.cmd = nil
	return err
}

// Resume starts the broker again after Crash or Shutdown.
func (p *Process) Resume() error { return p.run() }

// DataDir returns the broker's data directory.
func (p *Process) DataDir() string { return filepath.Join(p.dir, "data") }

// LogFile returns the file with the broker's output since it last started.
func (p *Process) LogFile() string { return filepath.Join(p.dir, "log") }

// prepare chooses the ports and creates the broker's data directory and configuration.
func (p *Process) prepare(k Kind, programs string) error {
	port, err := FreePort()
	if err != nil {
		return err
	}
	p.Addr = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), port)
	if err := os.Mkdir(p.DataDir(), 0o700); err != nil {
		return err
	}
	s := site{programs: programs, dir: p.DataDir(), port: fmt.Sprint(port), monitoring: k.monitoring}
	if k.tls {
		s.cert, s.key = filepath.Join(p.dir, "cert.pem"), filepath.Join(p.dir, "key.pem")
		p.TLS, err = writeCertificate(s.cert, s.key)
		if err != nil {
			return err
		}
	}
	p.args, err = k.args(s)
	if err != nil || !k.metrics {
		return err
	}
	port, err = FreePort()
	p.Metrics = fmt.Sprintf("http://127.0.0.1:%d/metrics", port)
	p.args[slices.Index(p.args, noExporter)] = fmt.Sprint("exporterPort=", port)
	return err
}

// run starts the program and returns once it accepts connections.
func (p *Process) run() error {
	log, err := os.Create(p.LogFile())
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	cmd, exited := exec.Command(p.args[0], p.args[1:]...), make(chan struct{})
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Pdeathsig: syscall.SIGKILL, // in case the benchmark is killed
		// Ctrl-C goes only to the benchmark, which then stops the broker.
		Setpgid: true,
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() {
		_ = cmd.Wait()
		close(exited)
	}()
	p.cmd, p.exited = cmd, exited
	return p.await()
}

func (p *Process) await() error {
	for deadline := time.Now().Add(startTimeout); time.Now().Before(deadline); {
		c, err := net.DialTimeout("tcp", p.Addr.String(), time.Second)
		if err == nil {
			return c.Close()
		}
		select {
		case <-p.exited:
			return fmt.Errorf("the broker exited: %s\n%s", p.cmd.ProcessState, p.log())
		case <-time.After(pollInterval):
		}
	}
	return fmt.Errorf("the broker is not accepting connections after %s\n%s", startTimeout, p.log())
}

func (p *Process) log() string {
	b, err := os.ReadFile(p.LogFile())
	if err != nil {
		return err.Error()
	}
	return string(b[max(0, len(b)-logTail):])
}

// PID returns the broker's process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Stop terminates the broker, killing it if it does not exit in time, and removes its files. It
// returns an error if the broker had already exited.
func (p *Process) Stop() error {
	defer func() { _ = os.RemoveAll(p.dir) }()
	return p.end(syscall.SIGTERM)
}

// Discard is like Stop, but does not wait for a graceful shutdown. Do not use it for a node of a
// cluster, because the other nodes would have to recover its sessions.
func (p *Process) Discard() error {
	defer func() { _ = os.RemoveAll(p.dir) }()
	return p.end(syscall.SIGKILL)
}

func (p *Process) end(signal syscall.Signal) error {
	if p.cmd == nil { // it never started, or Crash or Shutdown ended it
		return nil
	}
	if err := p.cmd.Process.Signal(signal); err != nil {
		<-p.exited
		return fmt.Errorf("the broker had already exited: %s\n%s", p.cmd.ProcessState, p.log())
	}
	select {
	case <-p.exited:
	case <-time.After(stopTimeout):
		_ = p.cmd.Process.Kill()
		<-p.exited
	}
	return nil
}

// FreePort returns a TCP port on the loopback address that is not in use.
func FreePort() (uint16, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	defer func() { _ = l.Close() }()
	return l.Addr().(*net.TCPAddr).AddrPort().Port(), nil
}
