package server

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func wantReady(t *testing.T, s *Server, reason string) {
	t.Helper()
	err := s.Ready()
	if (err == nil && reason == "") || (err != nil && reason != "" && strings.Contains(err.Error(), reason)) {
		return
	}
	t.Errorf("Ready() = %v, want %q", err, reason)
}

// The server is ready from Start until Shutdown, except while it is at its connection limit.
func TestReady(t *testing.T) {
	s, err := New(Options{Handler: &harness{}, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	wantReady(t, s, "has not started")
	if err := s.Shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
	wantReady(t, s, "stopping")

	h := start(t, Options{MaxConn: 1}, nil, Listener{Kind: TCP}, Listener{Kind: WS})
	wantReady(t, h.Server, "")
	c, _ := h.connect()
	wantReady(t, h.Server, "maxConn limit of 1 connections has been reached")
	_ = c.Close()
	testutil.Eventually(t, "a slot is free again", func() bool { return h.Ready() == nil })
	stopNow(t, h)
	wantReady(t, h.Server, "stopping")
}

// While a listener cannot accept connections, the server is not ready, and the error names the
// listener and the cause.
func TestReadyWhenAcceptFails(t *testing.T) {
	h := start(t, Options{}, nil)
	nl, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if err := h.add(h.listener(&flaky{nl, 6}, Listener{Kind: WS})); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "the server is not ready", func() bool {
		err := h.Ready()
		return err != nil && strings.Contains(err.Error(), "ws listener "+nl.Addr().String()+" cannot accept") &&
			strings.Contains(err.Error(), "too many open files")
	})
	// No client connects, because a load balancer sends none to a node that is not ready.
	testutil.Eventually(t, "the listener accepts connections again", func() bool { return h.Ready() == nil })
}
