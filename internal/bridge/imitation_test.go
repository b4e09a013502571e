package bridge_test

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// answer is how an imitation treats a PUBLISH.
type answer int

const (
	accept     answer = iota
	ignore            // no acknowledgment
	refuse            // Quota exceeded in the acknowledgment
	disconnect        // Quota exceeded in a DISCONNECT
	hangUp            // the connection just ends
)

// imitation is a remote broker with one session, on the fake clock. Like mosquitto, it publishes a
// QoS 2 message only when it is released. Its fields may be changed within do.
type imitation struct {
	decide    func(*mqtt.Publish) answer // nil accepts everything
	connack   mqtt.Connack
	echo      bool          // it ignores No Local
	echoDelay time.Duration // after the acknowledgment
	noQoS2    bool          // it ignores a SUBSCRIBE for QoS 2
	noFilters bool          // it refuses every subscription
	forbidden string        // a filter on which it closes the connection
	noPrivate bool          // it refuses a client that identifies itself as a bridge
	toV5      string        // how it refuses MQTT 5: a CONNACK, close or silence
	closes    int           // how many of the next connections end before their CONNECT arrives
	needsUser bool
	retained  map[string]string // by topic; if it is nil, nothing is retained
	onPublish func(*mqtt.Publish)
	// lose reports whether a packet is lost on the way, along with all later ones.
	lose  func(kind mqtt.Type, incoming bool) bool
	down  bool
	rate  int // of the link, in bytes per second
	delay time.Duration

	marks bool // like rocketmqtt, it answers a SUBSCRIBE to session.CaughtUpTopic
	// While its store is stalled, it still answers pings and subscriptions, but postpones markers,
	// retained messages, and the handling of PUBLISH and PUBREL.
	stalled   bool
	postponed []func()

	mu       sync.Mutex
	nc       net.Conn
	version  mqtt.Version
	lost     bool
	present  bool
	held     map[uint16]*mqtt.Publish
	filters  []string
	requests []string // each SUBSCRIBE as +filter and its QoS, and each UNSUBSCRIBE as -filter
	private  bool     // the client has identified itself as a bridge
	attempts int
	open     int // connections
	connects int
	resends  int // of an unacknowledged packet on the same connection
	got      []string
}

func (b *imitation) do(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

// cut ends the connection, and refuses new ones if down is set.
func (b *imitation) cut(down bool) {
	b.do(func() {
		b.down, b.lose = down, nil
		if b.nc != nil {
			_ = b.nc.Close()
		}
	})
}

func (b *imitation) received() (got []string) {
	b.do(func() { got = slices.Clone(b.got) })
	return got
}

func (b *imitation) distinct() int {
	return len(slices.Compact(slices.Sorted(slices.Values(b.received()))))
}

func (b *imitation) dial(context.Context) (net.Conn, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.down {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	near, nearLink := net.Pipe()
	farLink, far := net.Pipe()
	go carry(nearLink, farLink, b.rate, b.delay)
	go carry(farLink, nearLink, b.rate, b.delay)
	b.open++
	go b.serve(far)
	return near, nil
}

// carry is one direction of a link. Its buffer takes megabytes, so the sender sees no progress.
func carry(from, to net.Conn, rate int, delay time.Duration) {
	type piece struct {
		data []byte
		due  time.Time
	}
	pieces := make(chan piece, 2048)
	go func() {
		defer close(pieces)
		for free, buffer := time.Now(), make([]byte, 1400); ; {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			if free.Before(time.Now()) {
				free = time.Now()
			}
			if rate > 0 {
				free = free.Add(time.Duration(n) * time.Second / time.Duration(rate))
			}
			pieces <- piece{slices.Clone(buffer[:n]), free.Add(delay)}
		}
	}()
	var err error
	for p := range pieces {
		if err == nil {
			time.Sleep(time.Until(p.due))
			_, err = to.Write(p.data)
		}
	}
	_ = to.Close()
}

func (b *imitation) serve(nc net.Conn) {
	defer b.do(func() { b.open-- })
	defer nc.Close()
	unanswered := map[uint16]bool{}
	for in := bufio.NewReader(nc); ; {
		first, _ := in.ReadByte() // the next read fails too
		length, err := binary.ReadUvarint(in)
		body := make([]byte, length)
		if _, short := io.ReadFull(in, body); err != nil || short != nil {
			return
		}
		b.do(func() {
			kind := mqtt.Type(first >> 4)
			if kind == mqtt.CONNECT {
				b.connect(nc, first&15, body)
			} else if b.nc == nc && !b.isLost(kind, true) {
				b.handle(kind, first&15, body, unanswered)
			}
		})
	}
}

func (b *imitation) isLost(kind mqtt.Type, incoming bool) bool {
	b.lost = b.lost || (b.lose != nil && b.lose(kind, incoming))
	return b.lost
}

func (b *imitation) send(p wire.Packet) { b.write(p.Append(nil, b.version)) }

func (b *imitation) write(packet []byte) {
	if !b.isLost(mqtt.Type(packet[0]>>4), false) {
		_, _ = b.nc.Write(packet)
	}
}

func (b *imitation) connect(nc net.Conn, flags byte, body []byte) {
	var c mqtt.Connect
	_ = c.Decode(0, flags, body)
	b.attempts++
	if b.closes > 0 || (c.Bridge && b.noPrivate) || (b.needsUser && !c.HasUsername) {
		b.closes, _ = max(b.closes-1, 0), nc.Close()
		return
	}
	if c.Version == mqtt.V5 && b.toV5 != "" {
		if b.toV5[0] == byte(mqtt.CONNACK)<<4 {
			_, _ = nc.Write([]byte(b.toV5))
		}
		if b.toV5 != "silence" {
			_ = nc.Close()
		}
		return
	}
	if b.nc != nil { // all client IDs share one session [MQTT-3.1.4-3]
		_ = b.nc.Close()
	}
	b.nc, b.lost, b.postponed = nc, false, nil
	if b.isLost(mqtt.CONNECT, true) {
		return
	}
	a := b.connack
	a.SessionPresent = b.present && !c.CleanStart
	if !a.SessionPresent {
		b.held, b.filters = map[uint16]*mqtt.Publish{}, nil
	}
	b.version, b.private, b.present = c.Version, c.Bridge, true
	b.connects++
	b.send(&a)
}

func (b *imitation) handle(kind mqtt.Type, flags byte, body []byte, unanswered map[uint16]bool) {
	switch kind {
	case mqtt.PINGREQ:
		b.write([]byte{byte(mqtt.PINGRESP) << 4, 0})
	case mqtt.SUBSCRIBE:
		var s mqtt.Subscribe
		_ = s.Decode(b.version, flags, body)
		switch {
		case b.marks && string(s.Filters[0].Filter) == session.CaughtUpTopic:
			b.send(&mqtt.Suback{Type: mqtt.SUBACK, PacketID: s.PacketID, Codes: []mqtt.ReasonCode{mqtt.Success}})
			b.useStore(func() { b.send(message(session.CaughtUpTopic, "now", 0, 0)) })
		case b.noFilters:
			b.send(&mqtt.Suback{Type: mqtt.SUBACK, PacketID: s.PacketID, Codes: []mqtt.ReasonCode{mqtt.UnspecifiedError}})
		case string(s.Filters[0].Filter) == b.forbidden:
			_ = b.nc.Close()
		case s.Filters[0].QoS < 2 || !b.noQoS2:
			b.requests = append(b.requests, fmt.Sprintf("+%s %d", s.Filters[0].Filter, s.Filters[0].QoS))
			b.filters = append(b.filters, string(s.Filters[0].Filter))
			b.send(&mqtt.Suback{Type: mqtt.SUBACK, PacketID: s.PacketID, Codes: []mqtt.ReasonCode{mqtt.ReasonCode(s.Filters[0].QoS)}})
			b.useStore(func() { b.sendRetained(string(s.Filters[0].Filter)) })
		}
	case mqtt.UNSUBSCRIBE:
		var u mqtt.Unsubscribe
		_ = u.Decode(b.version, flags, body)
		b.requests = append(b.requests, "-"+string(u.Filters[0]))
		b.send(&mqtt.Suback{Type: mqtt.UNSUBACK, PacketID: binary.BigEndian.Uint16(body), Codes: []mqtt.ReasonCode{0}})
	case mqtt.PUBLISH:
		p := new(mqtt.Publish)
		_ = p.Decode(b.version, flags, body)
		if unanswered[p.PacketID] {
			b.resends++
		}
		b.useStore(func() { unanswered[p.PacketID] = !b.handlePublish(p) && p.QoS > 0 })
	case mqtt.PUBREL:
		id := binary.BigEndian.Uint16(body)
		b.useStore(func() {
			if p := b.held[id]; p != nil {
				delete(b.held, id)
				b.publish(p)
			}
			b.send(&mqtt.Ack{Type: mqtt.PUBCOMP, PacketID: id})
		})
	}
}

func (b *imitation) useStore(work func()) {
	if b.stalled {
		b.postponed = append(b.postponed, work)
	} else {
		work()
	}
}

func (b *imitation) stall() { b.do(func() { b.stalled = true }) }

// resume ends a stall, and gives the bridge time to settle.
func (b *imitation) resume() {
	b.do(func() {
		for _, work := range b.postponed {
			work()
		}
		b.stalled, b.postponed = false, nil
	})
	time.Sleep(10 * time.Second)
}

func (b *imitation) sendRetained(filter string) {
	for _, name := range slices.Sorted(maps.Keys(b.retained)) {
		if topic.Match(filter, name) {
			b.send(&mqtt.Publish{Topic: []byte(name), Payload: []byte(b.retained[name]), Retain: true})
		}
	}
}

func (b *imitation) handlePublish(p *mqtt.Publish) (answered bool) {
	ack, how := &mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID}, accept
	if p.QoS == 2 {
		ack.Type = mqtt.PUBREC
	}
	if b.decide != nil {
		how = b.decide(p)
	}
	switch {
	case how == ignore:
		return false
	case how == refuse:
		ack.Code = mqtt.QuotaExceeded
	case how != accept:
		if how == disconnect {
			b.send(&mqtt.Disconnect{Code: mqtt.QuotaExceeded})
		}
		b.lost, _ = true, b.nc.Close()
		return false
	case p.QoS < 2:
		defer b.publish(p)
	case b.held[p.PacketID] == nil:
		b.held[p.PacketID] = p
	}
	if p.QoS > 0 {
		b.send(ack)
	}
	return true
}

func (b *imitation) publish(p *mqtt.Publish) {
	if strings.HasPrefix(string(p.Topic), "$") {
		return
	}
	if p.Retain && len(p.Payload) == 0 {
		delete(b.retained, string(p.Topic))
	} else if p.Retain && b.retained != nil {
		b.retained[string(p.Topic)] = string(p.Payload)
	}
	const kept = 20 // bytes of a payload
	b.got = append(b.got, string(p.Payload[:min(len(p.Payload), kept)]))
	if back := (&mqtt.Publish{Topic: p.Topic, Payload: p.Payload}); b.echo &&
		slices.ContainsFunc(b.filters, func(f string) bool { return topic.Match(f, string(p.Topic)) }) {
		if b.echoDelay == 0 {
			b.send(back)
		} else {
			time.AfterFunc(b.echoDelay, func() { b.do(func() { b.send(back) }) })
		}
	}
	if b.onPublish != nil {
		b.onPublish(p)
	}
}

// perSecond accepts limit messages in each second of the clock.
func perSecond(limit int, otherwise answer) func(*mqtt.Publish) answer {
	counts := map[int64]int{}
	return func(*mqtt.Publish) answer {
		now := time.Now().Unix()
		counts[now]++
		if counts[now] > limit {
			return otherwise
		}
		return accept
	}
}

// tokenBucket accepts limit messages per second, and saves up one second's worth.
func tokenBucket(limit int, otherwise answer) func(*mqtt.Publish) answer {
	tokens, last := float64(limit), time.Now()
	return func(*mqtt.Publish) answer {
		tokens, last = min(tokens+time.Since(last).Seconds()*float64(limit), float64(limit)), time.Now()
		if tokens < 1 {
			return otherwise
		}
		tokens--
		return accept
	}
}
