package main

import (
	"bufio"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// funcWriter is an io.Writer whose behavior the test can replace.
type funcWriter struct{ write func(b []byte) (int, error) }

func (t *funcWriter) Write(b []byte) (int, error) { return t.write(b) }

// A line has been written by the time Write returns. While the destination fails or blocks, lines
// are dropped and counted, and the count is reported once it recovers.
func TestLogWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got strings.Builder
		w, lost := &funcWriter{write: got.Write}, int64(0)
		o := newLogWriter(w, func(n int64) { lost += n })
		defer close(o.lines)
		write := func() {
			if n, err := o.Write([]byte("line\n")); n != 5 || err != nil {
				t.Errorf("%d, %v", n, err)
			}
		}
		write()
		if got.String() != "line\n" {
			t.Errorf("after Write returned, the output was %q", got.String())
		}
		w.write = func([]byte) (int, error) { return 0, errors.New("gone") }
		write()
		write()
		w.write = got.Write
		write()
		if got.String() != "line\nline\n" || lost != 2 {
			t.Errorf("wrote %q and reported %d dropped lines, want 2", got.String(), lost)
		}

		again := make(chan struct{})
		w.write = func(b []byte) (int, error) { <-again; return got.Write(b) }
		began := time.Now()
		for range maxQueuedLines + 10 {
			write()
		}
		if waited := time.Since(began); waited > writeTimeout { // measured on synctest's fake clock
			t.Errorf("logging blocked for %v", waited)
		}
		close(again)
		synctest.Wait()
		if n := strings.Count(got.String(), "\n"); int64(n)+lost != 4+maxQueuedLines+10 || lost <= 2 {
			t.Errorf("wrote %d lines and reported %d as dropped", n, lost)
		}
	})
}

// The broker keeps running if the reader of its log exits or stops reading, and it still shuts down
// cleanly.
func TestLogWithoutReader(t *testing.T) {
	for name, leave := range map[string]func(io.Closer) error{
		"gone":    io.Closer.Close,
		"stalled": func(io.Closer) error { return nil },
	} {
		t.Run(name, func(t *testing.T) {
			cmd := rocketmqtt(t, "serve", "--set", "mqttPort=0", "--set", "mqttWsPort=off", "--set", "exporterPort=off",
				"--set", "logLevel=debug")
			log, err := cmd.StderrPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			ready := waitFor(t, bufio.NewScanner(log), "msg=ready")
			if err := leave(log); err != nil {
				t.Fatal(err)
			}
			_, addr, _ := strings.Cut(ready, "tcp=")
			addr, _, _ = strings.Cut(addr, " ")
			for range 400 { // logs more than fits in a pipe
				c, err := net.Dial("tcp", addr)
				if err != nil {
					t.Fatal(err)
				}
				_, _ = io.WriteString(c, "GET /"+strings.Repeat("x", 300)+" HTTP/1.1\r\n\r\n")
				_ = c.SetDeadline(time.Now().Add(testutil.Timeout))
				_, _ = io.Copy(io.Discard, c)
				_ = c.Close()
			}
			if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
			state, err := cmd.Process.Wait()
			if err != nil || state.ExitCode() != 0 {
				t.Errorf("%v, %v", state, err)
			}
		})
	}
}
