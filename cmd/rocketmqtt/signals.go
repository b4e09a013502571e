package main

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// signalHandler holds the actions that signals trigger.
type signalHandler struct {
	log    *slog.Logger
	stop   func()         // starts a graceful shutdown
	reload func()         // reloads the configuration
	exit   func(code int) // exits immediately
	// reports whether the terminal that started the process has closed, in which case SIGHUP means
	// stop
	terminalClosed func() bool
}

// untilSignal returns a context that is canceled by the first SIGINT or SIGTERM. The stopping
// callback runs just before the cancellation, and the reload callback runs on SIGHUP. The caller
// must call the returned function to release the signal handler.
//
// A second signal exits the process immediately. A user who signals twice does not want to wait for
// a graceful shutdown, and acknowledged messages are already on disk.
func untilSignal(log *slog.Logger, stopping, reload func()) (ctx context.Context, done func()) {
	ctx, cancel := context.WithCancel(context.Background())
	signal.Ignore(syscall.SIGPIPE) // keep running if the log's reader exits
	attached := !signal.Ignored(syscall.SIGHUP) && hasTerminal()
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	quit, ended := make(chan struct{}), make(chan struct{})
	o := &signalHandler{
		log: log, stop: func() { stopping(); cancel() }, reload: reload, exit: os.Exit,
		terminalClosed: func() bool { return attached && !hasTerminal() },
	}
	go func() {
		defer close(ended)
		o.run(signals, quit)
	}()
	return ctx, func() {
		signal.Stop(signals)
		close(quit)
		<-ended
		cancel()
	}
}

// hasTerminal reports whether the process has an open controlling terminal. It usually has none
// under nohup, under a supervisor or in a container.
func hasTerminal() bool {
	t, err := os.Open("/dev/tty")
	if err != nil {
		return false
	}
	_ = t.Close()
	return true
}

// duplicateSignalWindow is the time during which a repeated signal is not treated as a second one.
// timeout(1) and other supervisors signal the process first and then its process group.
const duplicateSignalWindow = 500 * time.Millisecond

func (o *signalHandler) run(signals <-chan os.Signal, quit <-chan struct{}) {
	var first time.Time
	for {
		select {
		case <-quit:
			return
		case s := <-signals:
			switch {
			case s == syscall.SIGHUP && !o.terminalClosed():
				o.reload()
			case first.IsZero():
				o.log.Info("stopping", "signal", s.String())
				first = time.Now()
				o.stop()
			case time.Since(first) >= duplicateSignalWindow:
				o.log.Warn("received a second signal; exiting immediately", "signal", s.String())
				o.exit(exitFailed)
				return
			}
		}
	}
}
