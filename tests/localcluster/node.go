package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const (
	startTimeout = 2 * time.Minute
	stopTimeout  = 10 * time.Second
)

// node is a rocketmqtt process.
type node struct {
	name                  string
	mqttPort, consolePort int

	cmd           *exec.Cmd
	ready, exited chan struct{}
}

func (n *node) consoleURL() string { return fmt.Sprint("http://127.0.0.1:", n.consolePort) }

// start starts the node with its data and its log in dir.
func (n *node) start(binary, dir string, settings ...string) error {
	args := []string{"serve", "--data-dir", filepath.Join(dir, n.name)}
	for _, setting := range append(settings, "localAddress="+n.name, "bindAddress=127.0.0.1", "mqttWsPort=off", "exporterPort=off",
		fmt.Sprint("mqttPort=", n.mqttPort), fmt.Sprint("consolePort=", n.consolePort)) {
		args = append(args, "--set", setting)
	}
	n.cmd = exec.Command(binary, args...)
	n.cmd.Dir = dir
	// Settings that are meant for another broker must not affect the nodes.
	n.cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "ROCKETMQTT_") })
	// In its own process group, the node does not see Ctrl-C, so it gets only the signal from stop.
	n.cmd.SysProcAttr = cmp.Or(broker.DieWithTest(), &syscall.SysProcAttr{})
	n.cmd.SysProcAttr.Setpgid = true
	output, err := n.cmd.StderrPipe()
	if err != nil {
		return err
	}
	n.cmd.Stdout = n.cmd.Stderr
	log, err := os.Create(filepath.Join(dir, n.name+".log"))
	if err != nil {
		return err
	}
	if err := n.cmd.Start(); err != nil {
		warnOf(log.Close())
		return fmt.Errorf("start %s: %w", n.name, err)
	}
	n.ready, n.exited = make(chan struct{}), make(chan struct{})
	go func() {
		defer close(n.exited)
		n.copyLog(log, output)
		warnOf(log.Close())
		if err := n.cmd.Wait(); err != nil {
			fmt.Printf("%s has exited: %v\n", n.name, err)
		}
	}()
	return nil
}

// copyLog copies the node's output to log, and shows the lines that are not routine.
func (n *node) copyLog(log io.Writer, output io.Reader) {
	markReady := sync.OnceFunc(func() { close(n.ready) })
	lines := bufio.NewReader(output)
	for {
		line, err := lines.ReadString('\n')
		if err != nil {
			return
		}
		_, _ = io.WriteString(log, line) // keep reading on a full disk, or the node would block
		if !strings.Contains(line, " level=INFO ") {
			fmt.Printf("%s: %s", n.name, line)
		} else if strings.Contains(line, " msg=ready ") {
			markReady()
		}
	}
}

func (n *node) awaitReady(ctx context.Context) error {
	select {
	case <-n.ready:
		return nil
	case <-n.exited:
		return fmt.Errorf("%s failed to start; its errors are shown above", n.name)
	case <-time.After(startTimeout):
		return fmt.Errorf("%s is not ready after %v", n.name, startTimeout)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (n *node) stop() {
	_ = n.cmd.Process.Signal(syscall.SIGTERM) // fails only if the node has exited
	select {
	case <-n.exited:
	case <-time.After(stopTimeout):
		_ = n.cmd.Process.Kill()
		<-n.exited
	}
}
