package server

import (
	"bytes"
	"errors"
	"net"
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// holdPublish makes a recorder block in its first PUBLISH until release is closed.
func holdPublish(t *testing.T, entered, release chan struct{}) func(*recorder) {
	return func(r *recorder) {
		r.packet = func(r *recorder, h mqtt.Header, _ []byte) bool {
			if h.Type == mqtt.PUBLISH {
				r.conn.Waits()
				close(entered)
				testutil.Hold(t, release)
			}
			return r.answer(h)
		}
	}
}

func TestHalfClosedClientGetsQueuedOutput(t *testing.T) {
	for _, noLoops := range []bool{false, true} {
		h := start(t, Options{NoLoops: noLoops}, nil)
		for range 20 {
			c := h.dial()
			send(t, c, slices.Concat(connect, pingreq))
			testutil.Must(t, c.(*net.TCPConn).CloseWrite())
			if got := expectEnd(t, c); !bytes.Equal(got, slices.Concat(connack, pingresp)) {
				t.Fatalf("NoLoops %v: got %x", noLoops, got)
			}
			if reason := h.next().waitClosed(); reason != "closed by the client" {
				t.Fatal(reason)
			}
		}
	}
}

// A DISCONNECT that is discarded would cause the will to be published.
func TestInputIsHandledAfterWriteFails(t *testing.T) {
	for _, noLoops := range []bool{false, true} {
		entered, release := make(chan struct{}), make(chan struct{})
		h := start(t, Options{NoLoops: noLoops}, holdPublish(t, entered, release))
		c, r := h.connect()
		send(t, c, frame(mqtt.PUBLISH, 0, nil))
		testutil.Receive(t, entered)
		send(t, c, disconnect)
		testutil.Must(t, c.Close())
		testutil.Eventually(t, "output is dropped", func() bool { r.conn.Send(pingresp); return h.stats.dropped.Load() > 0 })
		close(release)
		r.waitClosed()
		if !slices.Contains(r.got(), "DISCONNECT0:") {
			t.Errorf("NoLoops %v: handled %q", noLoops, r.got())
		}
	}
}

// The connection also ends if only its write side is broken.
func TestFailedWriteEndsIdleConnection(t *testing.T) {
	h := start(t, Options{CloseTimeout: 1}, nil)
	_, r := h.connect()
	c := r.conn.(*conn)
	testutil.Eventually(t, "the writer is idle", func() bool { return c.outputSince.Load() == 0 })
	c.completeWrite(0, errors.New("broken"))
	if reason := r.waitClosed(); reason != "write failed: broken" {
		t.Error(reason)
	}
}
