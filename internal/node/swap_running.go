package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
)

const stopMosquitto = "so mosquitto seems to be running; stop it first, because its database is complete only then. " +
	"To try this broker beside it on other ports, add --set persistence=false"

// checkMosquittoStopped returns an error if mosquitto shows any sign of life. It neither locks its
// database nor keeps it open, but it closes its listeners and removes its PID file only after its
// last save. From another container, only a Unix socket on a shared volume is visible.
func checkMosquittoStopped(ctx context.Context, c *config.Config) error {
	p := c.Store.Predecessor
	if p == nil {
		p = &config.Predecessor{PIDFile: c.Process.PIDFile, Listeners: c.AllListeners()}
	}
	for _, l := range p.Listeners {
		if err := checkUnused(ctx, l); err != nil {
			return fmt.Errorf("%w, %s", err, stopMosquitto)
		}
	}
	if pid := findMosquittoProcess(p.PIDFile); pid != 0 {
		return fmt.Errorf("process %d in %s exists, %s", pid, p.PIDFile, stopMosquitto)
	}
	return nil
}

// checkUnused returns an error if another process has the address of a listener.
func checkUnused(ctx context.Context, l *config.Listener) error {
	if l.Socket != "" {
		if conn, err := new(net.Dialer).DialContext(ctx, "unix", l.Socket); err == nil {
			_ = conn.Close() // nothing was sent
			return fmt.Errorf("the socket %s is in use", l.Socket)
		}
		return nil
	}

	probe := func(addr string) (net.Addr, error) {
		open, err := listen.TCP(ctx, new(net.ListenConfig), addr)
		if err != nil {
			return nil, err
		}
		return open.Addr(), open.Close()
	}
	port := listen.NewPort(l.BindAddress, l.Port.String(), probe, slog.New(slog.DiscardHandler))

	// Any other error is reported when the listener is opened.
	if err := port.Open(ctx); errors.Is(err, errno.AddrInUse) {
		return err
	}
	return nil
}

// findMosquittoProcess returns the ID in a PID file if it belongs to a running mosquitto, or 0.
// After a crash, another program may have that ID. Only Linux has the name of a process in /proc.
func findMosquittoProcess(pidFile string) int {
	text, _ := os.ReadFile(pidFile) //nolint:gosec // the operator chose the path
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	_, state, isMosquitto := strings.Cut(string(stat), " (mosquitto) ")

	// This program may have been installed under mosquitto's name.
	if !isMosquitto || pid == os.Getpid() || strings.HasPrefix(state, "Z") {
		return 0
	}
	return pid
}
