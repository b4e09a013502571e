package clientrelay

import (
	"bytes"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// Cut closes all connections. The clients can reconnect.
func (r *Relay) Cut() { r.each((*link).close) }

// Block closes all connections, and closes new ones immediately until Unblock is called.
func (r *Relay) Block() {
	r.setBlocked(true)
	r.Cut()
}

// Unblock lets the clients reconnect.
func (r *Relay) Unblock() { r.setBlocked(false) }

func (r *Relay) setBlocked(blocked bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.blocked = blocked
}

// CutClientsOnly closes the clients' side of all connections, and leaves the broker's side open
// until CloseHalfOpen is called or the broker closes it.
func (r *Relay) CutClientsOnly() {
	r.each(func(l *link) {
		l.halfOpen = true
		_ = l.client.Close()
	})
}

// CloseHalfOpen lets the broker notice the connections that CutClientsOnly has ended.
func (r *Relay) CloseHalfOpen() {
	r.each(func(l *link) {
		if l.halfOpen {
			l.close()
		}
	})
}

// SetTarget sends new connections to another broker.
func (r *Relay) SetTarget(addr string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.target = addr
}

// Connections returns the number of open connections to the broker at addr.
func (r *Relay) Connections(addr string) (count int) {
	r.each(func(l *link) {
		if l.broker.RemoteAddr().String() == addr {
			count++
		}
	})
	return count
}

// LoseNext makes each current connection break in place of the broker's next packet of this type.
func (r *Relay) LoseNext(packet mqtt.Type) { r.each(func(l *link) { l.lose = packet }) }

// Lost returns the number of connections that LoseNext has broken.
func (r *Relay) Lost() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.lost
}

// NumberSubscriptions gives each MQTT 5 SUBSCRIBE its own subscription identifier, unless the
// client has set one.
func (r *Relay) NumberSubscriptions() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.numbered = true
}

func (r *Relay) each(change func(*link)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for l := range r.links {
		change(l)
	}
}

func (r *Relay) fromBroker(l *link, h mqtt.Header, packet []byte) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	if h.Type != l.lose {
		return packet
	}
	l.lose = 0
	r.lost++
	l.close()
	return nil
}

func (r *Relay) fromClient(l *link, h mqtt.Header, packet, body []byte) []byte {
	if h.Type == mqtt.CONNECT {
		l.isV5 = bytes.HasPrefix(body, []byte("\x00\x04MQTT\x05"))
	}
	r.mu.Lock()
	numbered := r.numbered
	r.mu.Unlock()

	var s mqtt.Subscribe
	if !numbered || !l.isV5 || h.Type != mqtt.SUBSCRIBE || s.Decode(mqtt.V5, h.Flags, body) != nil || s.SubscriptionID != 0 {
		return packet
	}
	l.subscriptionID++
	s.SubscriptionID = l.subscriptionID
	return s.Append(nil, mqtt.V5)
}
