package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/quic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
)

// A QUIC connection has no socket of its own, so it keeps a goroutine instead of joining an event
// loop. After its handshake, it is served like any other connection.

func (l *listener) listenQUIC(ctx context.Context, o *Listener) (net.Listener, error) {
	network := "udp"
	if host, _, _ := net.SplitHostPort(o.Addr); host == "0.0.0.0" {
		network = "udp4"
	} else if host == "::" && o.IPv6Only {
		network = "udp6"
	}
	socket, err := new(net.ListenConfig).ListenPacket(ctx, network, o.Addr)
	if err != nil {
		return nil, err
	}
	return quic.Listen(socket.(*net.UDPConn), quic.Options{
		TLS: o.TLS, Budget: &l.s.quic, Timeout: l.s.opts.ConnectTimeout, SocketBuffer: 8 * l.s.opts.MaxUnsent, Failed: l.reportQUIC,
	})
}

// reportQUIC counts and explains a handshake that has failed.
func (l *listener) reportQUIC(a quic.Attempt, err error) {
	text := fmt.Sprintf("%.300s", err) // the client may have chosen a part of it
	var e *mqtt.Error
	say, counter := withHint, &l.s.stats.handshakes
	timeout, _ := errors.AsType[net.Error](err)
	switch {
	case errors.Is(err, quic.ErrNoMemory):
		e, counter = say("the broker has no memory for another QUIC connection", "", "key", "memoryLimit"), &l.s.stats.refused
		e = limit.Explain(e, l.s.quicConns.Largest(), nil, "")
	case errors.Is(err, quic.ErrTooManyHandshakes):
		e, counter = say("too many QUIC handshakes are in progress", "", "key", "memoryLimit"), &l.s.stats.refused
	case errors.Is(err, quic.ErrNoStream):
		e = say("the client opened no QUIC stream", "", "key", "connectTimeout")
	case a.Hello == nil: // a port probe
		return
	case timeout != nil && timeout.Timeout():
		e = say("the QUIC handshake timed out", "check that UDP packets of 1,280 bytes pass in both directions")
	case strings.Contains(text, "application protocol"):
		e = say("the QUIC client did not ask for MQTT", "set the client's ALPN protocol to mqtt")
	default:
		e = l.explainHello(err, &clientHello{a.Hello, a.Config})
		e.LogFields = append([]any{"err", text}, e.LogFields...)
	}
	counter.Add(1)
	l.logRefusal(addrPort(a.Addr), e)
}

func extraStream() *mqtt.Error {
	return &mqtt.Error{
		Code: mqtt.ImplementationSpecific, Reason: "the client opened a second QUIC stream",
		LogFields: []any{"hint", "turn off the client's multi-stream mode, or connect it over TLS"},
	}
}

// release closes the socket of a QUIC listener, which its connections need until they have ended.
func (l *listener) release() {
	if q, ok := l.Listener.(*quic.Listener); ok {
		q.Release()
	}
}
