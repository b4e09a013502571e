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

// taker is who reads the log; nil: it is gone.
type taker struct{ take func(b []byte) (int, error) }

func (t *taker) Write(b []byte) (int, error) { return t.take(b) }

// Lines are out when Write returns; while nobody takes them they are dropped and counted, which is said when they are taken again.
func TestOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got strings.Builder
		w, lost := &taker{take: got.Write}, int64(0)
		o := newOutput(w, func(n int64) { lost += n })
		defer close(o.lines)
		write := func() {
			if n, err := o.Write([]byte("line\n")); n != 5 || err != nil {
				t.Errorf("%d, %v", n, err)
			}
		}
		write()
		if got.String() != "line\n" {
			t.Errorf("when Write returned it had written %q", got.String())
		}
		w.take = func([]byte) (int, error) { return 0, errors.New("gone") }
		write()
		write()
		w.take = got.Write
		write()
		if got.String() != "line\nline\n" || lost != 2 {
			t.Errorf("written %q, %d said to be lost, want 2", got.String(), lost)
		}

		again := make(chan struct{})
		w.take = func(b []byte) (int, error) { <-again; return got.Write(b) }
		began := time.Now()
		for range waitingLines + 10 {
			write()
		}
		if waited := time.Since(began); waited > linePatience { // of the bubble's clock
			t.Errorf("who logs has waited for %v", waited)
		}
		close(again)
		synctest.Wait()
		if n := strings.Count(got.String(), "\n"); int64(n)+lost != 4+waitingLines+10 || lost <= 2 {
			t.Errorf("%d lines were written, %d are said to be lost", n, lost)
		}
	})
}

// The broker goes on when the reader of its log goes away, and when that stops reading; it stops when it is asked to.
func TestLogWithoutReader(t *testing.T) {
	for name, leave := range map[string]func(io.Closer) error{
		"gone":     io.Closer.Close,
		"does not": func(io.Closer) error { return nil },
	} {
		t.Run(name, func(t *testing.T) {
			cmd := rocketmqtt(t, "serve", "--set", "mqttPort=0", "--set", "mqttWsPort=off", "--set", "exporterPort=off", "--set", "logLevel=debug")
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
			for range 400 { // more than a pipe holds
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
