package session

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// sink is a connection that discards everything.
type sink struct{}

func (*sink) Send([]byte)             {}
func (*sink) SendPublish(_, _ []byte) {}
func (*sink) StopReading()            {}
func (*sink) ReadAhead()              {}
func (*sink) Gone() bool              { return false }
func (*sink) Waits()                  {}
func (*sink) Congested() bool         { return false }
func (*sink) Full() bool              { return false }
func (*sink) Close()                  {}

func (b *broker) bench(conn Conn, id string) *Client {
	return b.benchWith(conn, &mqtt.Connect{Version: mqtt.V311, CleanStart: true, ClientID: []byte(id)})
}

func (b *broker) benchWith(conn Conn, p *mqtt.Connect) *Client {
	c := b.m.Accept(conn, Peer{Addr: netip.MustParseAddrPort("127.0.0.1:1")})
	feed(c, p.Append(nil, p.Version))
	b.t.Cleanup(func() {
		c.end(0, "")
		c.Closed("")
		<-c.whenGone()
	})
	return c
}

func feed(c *Client, b []byte) {
	h, n, _ := mqtt.ParseHeader(b)
	c.Packet(h, b[n:])
}

// deliver measures a QoS 0 publish to the given number of subscribers, and reports the time per
// delivery.
func (b *broker) deliver(bench *testing.B, subscribers int) {
	b.publishTo(bench, subscribers, "a/+/c")
	bench.ReportMetric(float64(bench.Elapsed().Nanoseconds())/float64(bench.N)/float64(subscribers), "ns/delivery")
}

// publishTo measures a QoS 0 publish while the given number of clients subscribe to the given
// filter.
func (b *broker) publishTo(bench *testing.B, subscribers int, filter string) {
	for i := range subscribers {
		c := b.bench(&sink{}, fmt.Sprint("sub", i))
		feed(c, (&mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: []byte(filter)}}}).Append(nil, mqtt.V311))
	}
	pub := b.bench(&sink{}, "pub")
	packet := (&mqtt.Publish{Topic: []byte("a/b/c"), Payload: make([]byte, 128)}).Append(nil, mqtt.V311)
	bench.ReportAllocs()
	for bench.Loop() {
		feed(pub, packet)
	}
}

// BenchmarkDeliverShared measures a QoS 0 publish to a shared subscription with ten members.
func BenchmarkDeliverShared(b *testing.B) {
	newBroker(b, func(br *broker) { br.fs = vfs.NewMem() }).publishTo(b, 10, "$share/g/a/+/c")
}

// BenchmarkDeliver measures a QoS 0 publish, from Client.Packet to the subscribers' output queues.
func BenchmarkDeliver(b *testing.B) {
	for _, subscribers := range []int{1, 10, 1000} {
		b.Run(fmt.Sprint(subscribers, " subscribers"), func(b *testing.B) {
			br := newBroker(b, func(br *broker) { br.fs = vfs.NewMem() })
			br.deliver(b, subscribers)
		})
	}
}

// BenchmarkSnapshot measures the cost of a metrics scrape with 10,000 sessions.
func BenchmarkSnapshot(b *testing.B) {
	br := newBroker(b, func(br *broker) { br.fs = vfs.NewMem() })
	for i := range 10_000 {
		br.bench(&sink{}, fmt.Sprint("client", i))
	}
	b.ReportAllocs()
	for b.Loop() {
		br.m.Snapshot()
	}
}

// benchRules configures two rules for each user and three for everyone. With zero users, it
// configures no rules at all.
func benchRules(b *testing.B, users int) func(*broker) {
	lines := []string{
		"topic read a/#", "topic write a/b/c", "pattern read dev/%c/#", "pattern readwrite users/%u/#", "pattern deny secret/#",
	}
	for u := range users {
		lines = append(lines, fmt.Sprint("user user", u), fmt.Sprintf("topic read a/%d/#", u), fmt.Sprintf("topic write b/%d/+", u))
	}
	return func(br *broker) {
		br.fs = vfs.NewMem()
		if users > 0 {
			br.rules = rulesOf(b, lines...)
		}
	}
}

// BenchmarkConnect measures connecting 10,000 clients with distinct users, with and without 20,000
// rules.
func BenchmarkConnect(b *testing.B) {
	const fleet = 10_000
	packets := make([][]byte, fleet)
	for i := range packets {
		packets[i] = (&mqtt.Connect{
			Version: mqtt.V311, CleanStart: true, ClientID: fmt.Append(nil, "c", i), HasUsername: true,
			Username: fmt.Append(nil, "user", i),
		}).Append(nil, mqtt.V311)
	}
	for _, users := range []int{0, fleet} {
		b.Run(fmt.Sprint(2*users, " rules"), func(b *testing.B) {
			br := newBroker(b, benchRules(b, users))
			clients := make([]*Client, fleet)
			b.ReportAllocs()
			for b.Loop() {
				for i, packet := range packets {
					clients[i] = br.m.Accept(&sink{}, Peer{Addr: netip.MustParseAddrPort("127.0.0.1:1")})
					feed(clients[i], packet)
				}
				b.StopTimer()
				for i, c := range clients {
					if c.principal != fmt.Sprint("user", i) {
						b.Fatalf("client %d is authenticated as %q", i, c.principal)
					}
					c.end(0, "")
					c.Closed("")
					<-c.whenGone()
				}
				b.StartTimer()
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/fleet, "ns/client")
		})
	}
}

// BenchmarkDeliverRuled measures delivery with and without ACL rules. The subscribers may read
// every topic that their filter matches.
func BenchmarkDeliverRuled(b *testing.B) {
	for _, users := range []int{0, 10_000} {
		b.Run(fmt.Sprint(2*users, " rules"), func(b *testing.B) {
			br := newBroker(b, benchRules(b, users))
			br.deliver(b, 100)
		})
	}
}

// BenchmarkSubscribe measures subscribing to and unsubscribing from 10,000 filters, 100 per packet,
// for clean and persistent sessions.
func BenchmarkSubscribe(b *testing.B) {
	const filters, each = 10_000, 100
	var subscribe, unsubscribe [][]byte
	for i := 0; i < filters; i += each {
		s, u := mqtt.Subscribe{PacketID: 1}, mqtt.Unsubscribe{PacketID: 2}
		for j := range each {
			f := fmt.Appendf(nil, "site/%d/device/%d/state", i/1000, i+j)
			s.Filters, u.Filters = append(s.Filters, mqtt.SubscribeFilter{Filter: f}), append(u.Filters, f)
		}
		subscribe, unsubscribe = append(subscribe, s.Append(nil, mqtt.V311)), append(unsubscribe, u.Append(nil, mqtt.V311))
	}
	for _, clean := range []bool{true, false} {
		b.Run(fmt.Sprint("clean=", clean), func(b *testing.B) {
			c := newBroker(b).m.Accept(&sink{}, Peer{Addr: netip.MustParseAddrPort("127.0.0.1:1")})
			feed(c, (&mqtt.Connect{Version: mqtt.V311, CleanStart: clean, ClientID: []byte("c")}).Append(nil, mqtt.V311))
			b.Cleanup(func() {
				c.end(0, "")
				c.Closed("")
				<-c.whenGone()
			})
			b.ReportAllocs()
			for b.Loop() {
				for _, p := range slices.Concat(subscribe, unsubscribe) {
					feed(c, p)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/filters, "ns/filter")
		})
	}
}
