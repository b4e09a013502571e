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

// fastestVersion is the version that starts and stops fastest.
const fastestVersion = V497

// maxMessageSize is a broker's default limit on the message body, in bytes.
const maxMessageSize = 4 << 20

// A broker's store can be restored from a snapshot or deleted, and the broker keeps its store when
// it restarts at a different address.
func TestStore(t *testing.T) {
	b := Start(t, Options{Version: fastestVersion}).Broker(0)
	mustSend(t, b, nil)
	awaitMessageCount(t, b, 1)
	testutil.Must(t, b.Kill())
	snap, err := b.SnapshotStore()
	testutil.Must(t, err)

	testutil.Must(t, b.Start())
	if _, err := b.SnapshotStore(); err == nil {
		t.Error("SnapshotStore succeeded on a running broker")
	}
	mustSend(t, b, nil)
	awaitMessageCount(t, b, 2)
	testutil.Must(t, b.Kill())

	testutil.Must(t, b.RestoreStore(snap))
	before := b.Addr
	testutil.Must(t, b.Move())
	testutil.Must(t, b.Start())
	awaitMessageCount(t, b, 1)
	expectNoListener(t, before)
	testutil.Must(t, b.Kill())

	testutil.Must(t, b.LoseStore())
	testutil.Must(t, b.Start())
	awaitMessageCount(t, b, 0)
}

// A broker with a full disk responds but rejects messages until space is freed. A broker that
// failed to start can be reconfigured and started again.
func TestDiskFull(t *testing.T) {
	b := Start(t, Options{Version: fastestVersion}).Broker(0)
	mustSend(t, b, nil)
	testutil.Must(t, b.Kill())
	b.DiskFull(true)
	testutil.Must(t, b.Start())
	testutil.Eventually(t, "a broker with a full disk refuses messages", func() bool { return send(t, b, nil).Code == serviceUnavailable })
	testutil.Must(t, b.Kill())
	b.DiskFull(false)
	b.Property("java.system.class.loader", "none.such")
	if err := b.Start(); err == nil || !strings.Contains(err.Error(), "none.such") || b.Running() {
		t.Fatalf("Start with an invalid JVM property returned %v", err)
	}
	b.Property("java.system.class.loader", "")
	testutil.Must(t, b.Start())
	mustSend(t, b, nil)
}

// Each server of a cluster can be killed, paused and started independently.
func TestServers(t *testing.T) {
	c := Start(t, Options{Version: fastestVersion, Brokers: 2, SyncFlush: true})
	a, b := c.Broker(0), c.Broker(1)
	for _, broker := range []*Broker{a, b} {
		if known, err := c.isRegistered(t.Context(), broker.Addr); err != nil || !known {
			t.Fatalf("the name server does not know %s: %v", broker.Name, err)
		}
	}

	testutil.Must(t, a.Pause())
	soon, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := c.request(soon, a.Addr, getMaxOffset, nil, nil); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("request to a paused broker returned %v, want a timeout", err)
	}
	mustSend(t, b, nil)
	testutil.Must(t, a.Resume())
	mustSend(t, a, nil)
	if big := sendBody(t, a, make([]byte, maxMessageSize), nil); big.Code != success {
		t.Errorf("sending a message of maxMessageSize returned code %d: %s", big.Code, big.Remark)
	}

	testutil.Must(t, c.NameServer().Kill())
	expectNoListener(t, c.Namesrv())
	mustSend(t, a, nil)
	testutil.Must(t, c.NameServer().Start())
	testutil.Must(t, a.register(t.Context()))
	if known, err := c.isRegistered(t.Context(), a.Addr); err != nil || !known {
		t.Errorf("the name server does not know a broker that was asked to register: %v", err)
	}
	awaitMessageCount(t, a, 3)
	awaitMessageCount(t, b, 1)
	if log := a.Log(); !strings.Contains(log, "boot success") || !strings.Contains(log, "broker.log") ||
		!strings.Contains(log, "store.log") {
		t.Errorf("the broker's log is incomplete:\n%s", log)
	}
}

// Tests share the servers but not the system topics. Another process can use the same servers and
// restart the broker.
func TestShared(t *testing.T) {
	c, other := Shared(t), Shared(t)
	if c.Namesrv() != other.Namesrv() {
		t.Error("two calls to Shared returned different clusters")
	}
	if c.SystemTopicPrefix() == other.SystemTopicPrefix() {
		t.Errorf("two tests have the same prefix %s", c.SystemTopicPrefix())
	}
	if claimProcess() == nil {
		t.Error("claimProcess succeeded while the shared cluster is in use")
	}

	_, server, err := process.shared.Serve()
	testutil.Must(t, err)
	defer server.Close()
	attached, err := attach(c.dir)
	testutil.Must(t, err)
	defer attached.owner.Close()
	mustSend(t, attached.Broker(0), nil)
	awaitMessageCount(t, c.Broker(0), 1)
	pid := c.Broker(0).PID()
	testutil.Must(t, attached.RestartBroker())
	if c.Broker(0).PID() == pid {
		t.Error("the broker was not restarted")
	}
	awaitMessageCount(t, attached.Broker(0), 1)
}
