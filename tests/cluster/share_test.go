//go:build rocketmq || long

package cluster

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const (
	shareMessages = 1000
	// number of messages that each member on the stopping node leaves unacknowledged
	shareHeld = 5
)

// A shared subscription group has four members, two of them on a node that shuts down while
// messages are published, as in an upgrade. One of those two resumes on another node. The other
// never returns, so its unacknowledged messages go to the remaining members. In the end the group
// has acknowledged every message.
func TestSharedSubscriptionOnShutdown(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3, nodeOptions(rocketmqtest.Shared(t), broker.NoFailover(), "drainTime=1s"))
	g := &group{t: t, acks: make([]int, shareMessages)}
	ctx, end := context.WithCancel(t.Context())
	var members, joined sync.WaitGroup
	t.Cleanup(func() { end(); members.Wait() })
	for i, at := range [][]string{{nodes[0].TCP}, {nodes[0].TCP, nodes[1].TCP}, {nodes[1].TCP}, {nodes[2].TCP}} {
		held := 0
		if at[0] == nodes[0].TCP {
			held = shareHeld
		}
		joined.Add(1)
		members.Go(func() { g.member(ctx, fmt.Sprint("share-leaves-", i), at, held, sync.OnceFunc(joined.Done)) })
	}
	joined.Wait()

	pub, _, err := mqtttest.OpenRetrying(nodes[2].TCP,
		&mqtt.Connect{Version: mqtt.V5, ClientID: []byte("share-leaves-pub"), CleanStart: true})
	testutil.Must(t, err)
	defer func() { _ = pub.Close() }()
	stopped := make(chan struct{})
	for i := range shareMessages {
		if i == shareMessages/4 {
			go func() { defer close(stopped); nodes[0].Stop() }()
		}
		testutil.Must(t,
			pub.Send(&mqtt.Publish{QoS: 1, PacketID: uint16(i + 1), Topic: []byte("share-leaves/t"), Payload: []byte(strconv.Itoa(i))}))
		p, err := pub.Read(testutil.Timeout)
		testutil.Must(t, err)
		if a, ok := p.(*mqtt.Ack); !ok || a.Code >= 0x80 {
			t.Fatalf("message %d: %+v", i, p)
		}
	}
	<-stopped
	testutil.Eventually(t, "every message is acknowledged", func() bool { return len(g.missing()) == 0 },
		func() string { return fmt.Sprint("missing: ", g.missing()) })
	g.mu.Lock()
	defer g.mu.Unlock()
	t.Logf("%d messages, %d acknowledged more than once; longest gap between messages %v",
		shareMessages, g.repeats, g.longest.Round(time.Millisecond))
}

// group records which messages the members of a shared subscription group have acknowledged.
type group struct {
	t testing.TB

	mu      sync.Mutex
	acks    []int // acknowledgment count per message
	repeats int
	last    time.Time
	longest time.Duration // longest gap between two messages
}

// member runs one member of the group. It connects to each address in turn, moving to the next one
// when its connection ends.
func (g *group) member(ctx context.Context, id string, addrs []string, held int, joined func()) {
	for len(addrs) > 0 && ctx.Err() == nil {
		p := &mqtt.Connect{Version: mqtt.V5, ClientID: []byte(id), ReceiveMaximum: 100}
		if len(addrs) > 1 {
			p.SessionExpiry = 3600 // the member will reconnect
		}
		conn, _, err := mqtttest.OpenRetrying(addrs[0], p)
		if err != nil {
			g.t.Errorf("%s at %s: %v", id, addrs[0], err)
			return
		}
		stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
		g.consume(conn, held, joined)
		stop()
		_ = conn.Close()
		addrs, held = addrs[1:], 0
	}
}

// consume subscribes and acknowledges messages until the connection ends. It always leaves the
// given number of most recent messages unacknowledged.
func (g *group) consume(conn *wire.Conn, held int, joined func()) {
	if conn.Send(&mqtt.Subscribe{
		PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: []byte("$share/g/share-leaves/#"), QoS: 1}},
	}) != nil {
		return
	}
	var has []*mqtt.Publish
	for {
		p, err := conn.Read(idleTimeout)
		if err != nil {
			return
		}
		switch p := p.(type) {
		case *mqtt.Suback:
			joined()
		case *mqtt.Publish:
			has = append(has, p)
			if len(has) <= held {
				continue
			}
			if conn.Send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: has[0].PacketID}) != nil {
				return
			}
			g.note(has[0])
			has = has[1:]
		}
	}
}

func (g *group) note(p *mqtt.Publish) {
	n, err := strconv.Atoi(string(p.Payload))
	if err != nil || n >= shareMessages {
		g.t.Errorf("received a message that was never sent: %q", p.Payload)
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	if !g.last.IsZero() {
		g.longest = max(g.longest, now.Sub(g.last))
	}
	g.last = now
	g.acks[n]++
	if g.acks[n] > 1 {
		g.repeats++
	}
}

// missing returns the messages that no member has acknowledged.
func (g *group) missing() []int {
	g.mu.Lock()
	defer g.mu.Unlock()
	var all []int
	for n, times := range g.acks {
		if times == 0 {
			all = append(all, n)
		}
	}
	return all
}
