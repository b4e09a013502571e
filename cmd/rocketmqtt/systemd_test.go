package main

import (
	"net"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The broker sends systemd watchdog pings, and notifies it when it is ready, when it reloads its
// configuration and when it stops.
func TestSystemdNotifications(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "notify")
	systemd, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = systemd.Close() }()
	if err := systemd.SetReadDeadline(time.Now().Add(testutil.Timeout)); err != nil {
		t.Fatal(err)
	}
	// expect waits for the given notification. It fails on any other notification except for
	// watchdog pings, which may arrive at any time.
	expect := func(state string) {
		t.Helper()
		for b := make([]byte, 100); ; {
			n, err := systemd.Read(b)
			got := string(b[:n])
			if got == state {
				return
			}
			if err != nil || got != "WATCHDOG=1" {
				t.Fatalf("%q, %v; want %s", got, err, state)
			}
		}
	}

	cmd := rocketmqtt(t, "serve", "--set", "mqttPort=0", "--set", "mqttWsPort=off", "--set", "exporterPort=off")
	cmd.Env = append(cmd.Env, "NOTIFY_SOCKET="+socket, "WATCHDOG_USEC=200000", "WATCHDOG_PID=")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	expect("READY=1")
	expect("WATCHDOG=1")
	if err := cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	expect("RELOADING=1")
	expect("READY=1")
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	expect("STOPPING=1\nEXTEND_TIMEOUT_USEC=11000000")
	if code := exitCode(t, cmd.Wait()); code != 0 {
		t.Errorf("exit status %d", code)
	}
}
