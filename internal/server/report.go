package server

import (
	"net/netip"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
)

// disconnect kills the connection and logs the reason. See kill for the meaning of abort.
func (c *conn) disconnect(e *mqtt.Error, abort bool) {
	c.mu.Lock()
	dead, opened := c.dead, c.opened.Load()
	if !dead && opened {
		// The Client does the logging, because it knows the client ID.
		c.goCallbackLocked(func() { c.client.Disconnecting(e) })
	}
	c.mu.Unlock()
	if !dead && !opened {
		c.l.logRefusal(c.sock.peer(), e)
	}
	c.kill(e.Reason, abort)
}

// logRefusal logs why a connection was refused before it had a Client. It uses the same format as
// session.Client.
func (l *listener) logRefusal(peer netip.AddrPort, e *mqtt.Error) {
	reason, fields := l.reword(e.Reason), append([]any{"listener", l.name}, e.LogFields...)
	for i := 1; i < len(fields); i += 2 {
		// the other fields may hold text from the client
		if text, ok := fields[i].(string); ok && (fields[i-1] == "hint" || fields[i-1] == "key") {
			fields[i] = l.reword(text)
		}
	}
	args := []any{"reason", reason, "address", peer}
	l.s.throttledLog.Warn("client refused", append(args, fields...)...)
	if refused := l.s.opts.Refused; refused != nil {
		refused(peer, &mqtt.Error{Reason: reason, LogFields: fields, Intended: e.Intended})
	}
}

func (l *listener) reword(text string) string {
	if l.wording == nil {
		return text
	}
	return l.wording.Replace(text)
}

// logTooManyConns logs that a connection was refused because of the connection limit.
func (l *listener) logTooManyConns(peer netip.AddrPort, listenerFull bool) {
	maxConns := l.s.Stats().Limit
	e := &mqtt.Error{Reason: "too many connections", LogFields: []any{"limit", maxConns, "key", "maxConn"}}
	largest := l.s.LargestUser()
	switch {
	case listenerFull:
		e.LogFields, largest = []any{"limit", l.maxConn, "key", l.pool.Key}, l.pool.Largest()
	case l.s.isOutOfMemory():
		e = &mqtt.Error{Reason: "the broker is short of memory", LogFields: []any{"key", "memoryLimit"}}
		largest = l.s.opts.Memory.LargestUser()
	case maxConns < l.s.opts.MaxConn:
		e.LogFields = []any{"limit", maxConns, "key", l.s.allConns.Key, "hint", health.OpenFileLimitLow.Hint}
	}
	l.logRefusal(peer, limit.Explain(e, largest, nil, ""))
}
