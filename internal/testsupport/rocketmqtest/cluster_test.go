//go:build long

package rocketmqtest

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// quick is the version that starts and stops soonest.
const quick = V497

// maxMessageSize is a broker's limit out of the box, in bytes of the body.
const maxMessageSize = 4 << 20

// A store can be put back to what it was, given to another broker, and lost. The broker can be started with it at another address.
func TestStore(t *testing.T) {
	b := Start(t, Options{Version: quick}).Broker(0)
	sends(t, b, nil)
	holds(t, b, 1)
	testutil.Must(t, b.Kill())
	snap, err := b.SnapshotStore()
	testutil.Must(t, err)

	testutil.Must(t, b.Start())
	if _, err := b.SnapshotStore(); err == nil {
		t.Error("copies the store of a broker that runs")
	}
	sends(t, b, nil)
	holds(t, b, 2)
	testutil.Must(t, b.Kill())

	testutil.Must(t, b.RestoreStore(snap))
	before := b.Addr
	testutil.Must(t, b.Move())
	testutil.Must(t, b.Start())
	holds(t, b, 1)
	refuses(t, before)
	testutil.Must(t, b.Kill())

	testutil.Must(t, b.LoseStore())
	testutil.Must(t, b.Start())
	holds(t, b, 0)
}

// A broker whose disk is full answers, and takes no messages until there is room again; one that does not come up can be put right.
func TestDiskFull(t *testing.T) {
	b := Start(t, Options{Version: quick}).Broker(0)
	sends(t, b, nil)
	testutil.Must(t, b.Kill())
	b.DiskFull(true)
	testutil.Must(t, b.Start())
	testutil.Eventually(t, "a broker with a full disk refuses messages", func() bool { return send(t, b, nil).Code == serviceUnavailable })
	testutil.Must(t, b.Kill())
	b.DiskFull(false)
	b.Property("java.security.manager", "none.such")
	if err := b.Start(); err == nil || !strings.Contains(err.Error(), "none.such") || b.Running() {
		t.Fatalf("a JVM that cannot start: %v", err)
	}
	b.Property("java.security.manager", "")
	testutil.Must(t, b.Start())
	sends(t, b, nil)
}

// Each server of a cluster is ended, halted and started by itself.
func TestServers(t *testing.T) {
	c := Start(t, Options{Version: quick, Brokers: 2, SyncFlush: true})
	a, b := c.Broker(0), c.Broker(1)
	for _, broker := range []*Broker{a, b} {
		if known, err := c.registered(t.Context(), broker.Addr); err != nil || !known {
			t.Fatalf("the name server does not know %s: %v", broker.Name, err)
		}
	}

	testutil.Must(t, a.Pause())
	soon, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := c.ask(soon, a.Addr, getMaxOffset, nil, nil); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a broker that is paused: %v", err)
	}
	sends(t, b, nil)
	testutil.Must(t, a.Resume())
	sends(t, a, nil)
	if big := sendBody(t, a, make([]byte, maxMessageSize), nil); big.Code != success {
		t.Errorf("a message of maxMessageSize is answered with %d: %s", big.Code, big.Remark)
	}

	testutil.Must(t, c.NameServer().Kill())
	refuses(t, c.Namesrv())
	sends(t, a, nil)
	testutil.Must(t, c.NameServer().Start())
	testutil.Must(t, a.register(t.Context()))
	if known, err := c.registered(t.Context(), a.Addr); err != nil || !known {
		t.Errorf("a broker that was told to register is unknown: %v", err)
	}
	holds(t, a, 3)
	holds(t, b, 1)
	if log := a.Log(); !strings.Contains(log, "boot success") || !strings.Contains(log, "broker.log") || !strings.Contains(log, "store.log") {
		t.Errorf("the log of a broker is\n%s", log)
	}
}

// Tests share the servers and not the system topics. Another process can use the same servers, and
// restart the broker.
func TestShared(t *testing.T) {
	c, other := Shared(t), Shared(t)
	if c.Namesrv() != other.Namesrv() {
		t.Error("a package has two clusters")
	}
	if c.SystemTopicPrefix() == other.SystemTopicPrefix() {
		t.Errorf("two tests have the prefix %s", c.SystemTopicPrefix())
	}
	if claimProcess() == nil {
		t.Error("a second cluster may start while the shared one is in use")
	}

	_, server, err := process.shared.Serve()
	testutil.Must(t, err)
	defer server.Close()
	attached, err := attach(c.dir)
	testutil.Must(t, err)
	defer attached.owner.Close()
	sends(t, attached.Broker(0), nil)
	holds(t, c.Broker(0), 1)
	pid := c.Broker(0).PID()
	testutil.Must(t, attached.RestartBroker())
	if c.Broker(0).PID() == pid {
		t.Error("the broker was not restarted")
	}
	holds(t, attached.Broker(0), 1)
}
