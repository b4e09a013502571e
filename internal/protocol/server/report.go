package server

import (
	"net/netip"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// cutOff ends the connection at once, and has the log say why. abort: see kill.
func (c *conn) cutOff(e *mqtt.Error, abort bool) {
	c.mu.Lock()
	dead, opened := c.dead, c.opened.Load()
	if !dead && opened {
		c.callLocked(func() { c.client.CutOff(e) }) // it knows who the client is
	}
	c.mu.Unlock()
	if !dead && !opened {
		c.l.refuse(c.sock.peer(), e)
	}
	c.kill(e.Reason, abort)
}

// refuse says in the log why a connection did not get as far as to have a Client, in the form of session.Client's.
func (l *listener) refuse(peer netip.AddrPort, e *mqtt.Error) {
	l.s.seldom.Warn("client refused", append([]any{"reason", e.Reason, "address", peer, "listener", l.kind}, e.Facts...)...)
}

// tooMany says that there are as many connections as there may be.
func (l *listener) tooMany(peer netip.AddrPort) {
	e := &mqtt.Error{Reason: "there are too many connections", Facts: []any{"limit", l.s.opts.MaxConn, "key", "maxConn"}}
	if l.s.fewFiles {
		e.Facts = []any{"limit", l.s.opts.MaxConn, "hint", raiseOpenFiles}
	}
	l.refuse(peer, e)
}

const raiseOpenFiles = "raise the limit of open files (ulimit -n, LimitNOFILE of systemd)"
