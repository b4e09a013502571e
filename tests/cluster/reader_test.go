//go:build rocketmq || long

package cluster

import (
	"fmt"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// reader is a client that subscribes to one filter and validates every message it receives. Its
// state is guarded by session.mu.
type reader struct {
	*session
	qos     byte
	filter  string
	streams map[string]*stream // the streams it expects, by name
	ordered bool

	got        map[*stream]*streamStats
	unreleased map[uint16]*unreleasedMessage // QoS 2 packet IDs awaiting PUBREL
	repeats    int                           // number of repeated deliveries
	suback     chan *mqtt.Suback

	overlap *overlap // nil unless the reader has a second subscription
}

// streamStats records the deliveries of one stream.
type streamStats struct {
	times      map[int]int // delivery count by sequence number
	withoutDup map[int]int // repeated deliveries without DUP, by sequence number
	last       int
}

// unreleasedMessage is a received QoS 2 message that is awaiting PUBREL.
type unreleasedMessage struct {
	payload string
	conn    int // number of the connection on which it last arrived
}

func newReader(id string, v mqtt.Version, qos byte, filter string, streams []*stream) *reader {
	r := &reader{
		qos: qos, filter: filter, streams: map[string]*stream{}, ordered: true,
		got: map[*stream]*streamStats{}, unreleased: map[uint16]*unreleasedMessage{}, suback: make(chan *mqtt.Suback, 1),
	}
	for _, s := range streams {
		r.streams[s.name] = s
		r.got[s] = &streamStats{times: map[int]int{}, withoutDup: map[int]int{}, last: -1}
	}
	r.session = newSession(id, v, r)
	return r
}

// subscribe subscribes on the current connection and waits for the SUBACK.
func (r *reader) subscribe() error { return r.subscribeAs(0, r.filter) }

func (r *reader) subscribeAs(id uint32, filter string) error {
	filters := []mqtt.SubscribeFilter{{Filter: []byte(filter), QoS: r.qos}}
	r.current().send(&mqtt.Subscribe{PacketID: 1, SubscriptionID: id, Filters: filters})
	timeout := time.NewTimer(replyTimeout)
	defer timeout.Stop()
	select {
	case a := <-r.suback:
		if len(a.Codes) != 1 || byte(a.Codes[0]) != r.qos {
			return fmt.Errorf("SUBACK for %s has codes %v %s", filter, a.Codes, a.Reason)
		}
		return nil
	case <-timeout.C:
		return fmt.Errorf("no SUBACK for %s within %v", filter, replyTimeout)
	}
}

func (r *reader) resume(*link) {}

func (r *reader) packet(l *link, p any) {
	switch p := p.(type) {
	case *mqtt.Publish:
		r.handlePublish(l, p)
		return
	case *mqtt.Suback:
		r.suback <- p
		return
	case *mqtt.Ack:
		if p.Type == mqtt.PUBREL && p.Code == mqtt.Success {
			r.handlePubrel(l, p.PacketID)
			return
		}
	}
	r.noteFaultLocked("unexpected packet %T %+v", p, p)
}

func (r *reader) handlePublish(l *link, p *mqtt.Publish) {
	name, n, err := parse(p.Payload)
	s := r.streams[name]
	switch {
	case err != nil || s == nil || s.topic != string(p.Topic):
		r.noteFaultLocked("unexpected payload %q on %s", p.Payload, p.Topic)
	case p.QoS != min(s.qos, r.qos):
		r.noteFaultLocked("%s arrived with QoS %d", p.Payload, p.QoS)
	case p.QoS == 1:
		r.dispatch(s, n, p)
		l.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID})
	case p.QoS == 2:
		r.handleQoS2(l, s, n, p)
	}
}

// handleQoS2 handles a QoS 2 PUBLISH. If its packet ID is still awaiting PUBREL, it is a
// retransmission [MQTT-4.3.3-10]. Otherwise it is a new delivery.
func (r *reader) handleQoS2(l *link, s *stream, n int, p *mqtt.Publish) {
	is := r.unreleased[p.PacketID]
	switch {
	case is == nil:
		r.dispatch(s, n, p)
		is = &unreleasedMessage{payload: string(p.Payload)}
		r.unreleased[p.PacketID] = is
	case is.payload != string(p.Payload):
		r.noteFaultLocked("%s arrived with packet ID %d, which %s still uses", p.Payload, p.PacketID, is.payload)
	case is.conn == l.number:
		r.noteFaultLocked("%s arrived twice on one connection", p.Payload) // [MQTT-4.4.0-1]
	case !p.Dup:
		r.noteFaultLocked("%s was retransmitted without DUP", p.Payload) // [MQTT-3.3.1-1]
	}
	is.conn = l.number
	if !r.overlap.withholds(l, p) {
		l.send(&mqtt.Ack{Type: mqtt.PUBREC, PacketID: p.PacketID})
	}
}

func (r *reader) handlePubrel(l *link, id uint16) {
	delete(r.unreleased, id)
	l.send(&mqtt.Ack{Type: mqtt.PUBCOMP, PacketID: id})
}

// record records a delivery and checks its order. At QoS 1 the server treats each retransmission by
// the publisher as a new message, so a message may arrive without DUP as many times as it was sent.
// Any further delivery must have DUP set.
func (r *reader) record(s *stream, n int, p *mqtt.Publish) {
	a := r.got[s]
	a.times[n]++
	switch {
	case a.times[n] == 1 && n < a.last && r.ordered && s.isOrdered(n):
		r.noteFaultLocked("%s arrived after number %d", p.Payload, a.last)
	case a.times[n] == 1:
		a.last = max(a.last, n)
	case p.QoS == 2:
		r.noteFaultLocked("%s arrived %d times at QoS 2, DUP %t", p.Payload, a.times[n], p.Dup)
	default:
		r.repeats++
		// A node that takes over a part of a group cannot know which member had which message.
		if p.Dup || strings.HasPrefix(r.filter, "$share/") {
			return
		}
		a.withoutDup[n]++
		if a.withoutDup[n] >= s.attempts(n) {
			// [MQTT-3.3.1-1]
			r.noteFaultLocked("%s arrived %d times without DUP, but was sent %d times", p.Payload, a.withoutDup[n]+1, s.attempts(n))
		}
	}
}

// missing describes the acknowledged messages that have not arrived, or returns "" if there are
// none.
func (r *reader) missing() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var b strings.Builder
	for _, s := range r.streams {
		if n := s.firstMissing(r.got[s].times); n >= 0 {
			begun, acked, _ := s.count()
			fmt.Fprintf(&b, "%s: %s %d is missing; received %d of %d acknowledged, last %d, %d sent; %d awaiting PUBREL\n",
				r.id, s.name, n, len(r.got[s].times), acked, r.got[s].last, begun, len(r.unreleased))
		}
	}
	return b.String()
}

// arrived returns the number of distinct messages received.
func (r *reader) arrived() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := 0
	for _, a := range r.got {
		n += len(a.times)
	}
	return n
}
