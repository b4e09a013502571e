package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
)

// Go cannot fork, so --daemon runs the same command line again in a new session. Until that broker
// is ready, it writes its standard error to a pipe. The first process can therefore report a failed
// start with the right message and exit status.
const (
	daemonVariable = "_ROCKETMQTT_DAEMON" // set in the environment of the second process
	daemonPipe     = 3                    // the descriptor of the first of exec.Cmd.ExtraFiles
	daemonReady    = 0                    // the byte that ends the output of a successful start
)

// startDaemon starts the broker in the background, and waits until it is ready or has exited.
func startDaemon(stderr io.Writer) (code int) {
	cmd, pipe, err := spawnDaemon()
	if err != nil {
		printError(stderr, fmt.Errorf("--daemon: %w", err))
		return exitFailed
	}
	defer pipe.Close() //nolint:errcheck // only read
	output, err := bufio.NewReader(pipe).ReadString(daemonReady)
	if err == nil {
		return exitOK
	}
	_, _ = io.WriteString(stderr, output)
	_ = cmd.Wait() // ProcessState holds the result
	if !cmd.ProcessState.Exited() || output == "" {
		printError(stderr, fmt.Errorf("--daemon: the broker ended during startup: %s", cmd.ProcessState))
	}
	return max(cmd.ProcessState.ExitCode(), exitFailed)
}

func spawnDaemon() (*exec.Cmd, *os.File, error) {
	exe, err := os.Executable()
	if err != nil {
		return nil, nil, err
	}
	cmd := &exec.Cmd{Path: exe, Args: os.Args, Env: append(os.Environ(), daemonVariable+"=1")}
	cmd.SysProcAttr, err = newSession()
	if err != nil {
		return nil, nil, err
	}
	r, w, err := os.Pipe()
	if err != nil {
		return nil, nil, err
	}
	defer w.Close() //nolint:errcheck // only the child writes to it
	cmd.ExtraFiles = []*os.File{w}
	if err := cmd.Start(); err != nil {
		_ = r.Close()
		return nil, nil, err
	}
	return cmd, r, nil
}

// startupOutput is the standard error of a daemon. It discards everything after ready.
type startupOutput struct{ pipe *os.File }

func (o startupOutput) Write(b []byte) (int, error) {
	_, _ = o.pipe.Write(b) // fails once the pipe is closed
	return len(b), nil
}

func (o startupOutput) ready() {
	_, _ = o.Write([]byte{daemonReady})
	_ = o.pipe.Close()
}
