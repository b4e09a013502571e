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
	shareHeld     = 5 // messages that members at the node that leaves have and do not acknowledge yet
)

// A node with two of the four members of a shared subscription is told to leave while messages come, as in an update. One member goes on at another node, one never comes back: what it had not
// acknowledged the others get. So the group has acknowledged every message in the end.
func TestShareOfANodeThatLeaves(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3, nodeOptions(rocketmqtest.Shared(t), broker.NoFailover(), "drainTime=1s"))
	g := &group{t: t, done: make([]int, shareMessages)}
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

	pub, _, err := mqtttest.OpenRetrying(nodes[2].TCP, &mqtt.Connect{Version: mqtt.V5, ClientID: []byte("share-leaves-pub"), CleanStart: true})
	testutil.Must(t, err)
	defer func() { _ = pub.Close() }()
	stopped := make(chan struct{})
	for i := range shareMessages {
		if i == shareMessages/4 {
			go func() { defer close(stopped); nodes[0].Stop() }()
		}
		testutil.Must(t, pub.Send(&mqtt.Publish{QoS: 1, PacketID: uint16(i + 1), Topic: []byte("share-leaves/t"), Payload: []byte(strconv.Itoa(i))}))
		p, err := pub.Read(testutil.Timeout)
		testutil.Must(t, err)
		if a, ok := p.(*mqtt.Ack); !ok || a.Code >= 0x80 {
			t.Fatalf("message %d: %+v", i, p)
		}
	}
	<-stopped
	testutil.Eventually(t, "every message is acknowledged", func() bool { return len(g.missing()) == 0 }, func() string { return fmt.Sprint("missing: ", g.missing()) })
	g.mu.Lock()
	defer g.mu.Unlock()
	t.Logf("%d messages, %d acknowledged again; without a message for %v at most", shareMessages, g.again, g.longest.Round(time.Millisecond))
}

// group is what the members of a shared subscription have acknowledged.
type group struct {
	t testing.TB

	mu      sync.Mutex
	done    []int // times, by message
	again   int
	last    time.Time
	longest time.Duration // between two messages
}

// member is one of the group, at the first address and then at the next one, until there is none.
func (g *group) member(ctx context.Context, id string, addrs []string, held int, joined func()) {
	for len(addrs) > 0 && ctx.Err() == nil {
		p := &mqtt.Connect{Version: mqtt.V5, ClientID: []byte(id), ReceiveMaximum: 100}
		if len(addrs) > 1 {
			p.SessionExpiry = 3600 // it comes back
		}
		conn, _, err := mqtttest.OpenRetrying(addrs[0], p)
		if err != nil {
			g.t.Errorf("%s at %s: %v", id, addrs[0], err)
			return
		}
		stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
		g.take(conn, held, joined)
		stop()
		_ = conn.Close()
		addrs, held = addrs[1:], 0
	}
}

// take subscribes, and acknowledges messages until the connection ends, but for so many at a time.
func (g *group) take(conn *wire.Conn, held int, joined func()) {
	if conn.Send(&mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: []byte("$share/g/share-leaves/#"), QoS: 1}}}) != nil {
		return
	}
	var has []*mqtt.Publish
	for {
		p, err := conn.Read(silence)
		if err != nil {
			return
		}
		switch p := p.(type) {
		case *mqtt.Suback:
			joined()
		case *mqtt.Publish:
			if has = append(has, p); len(has) <= held {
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
		g.t.Errorf("a message that nobody sent: %q", p.Payload)
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	if !g.last.IsZero() {
		g.longest = max(g.longest, now.Sub(g.last))
	}
	g.last = now
	if g.done[n]++; g.done[n] > 1 {
		g.again++
	}
}

// missing lists messages that nobody has acknowledged.
func (g *group) missing() []int {
	g.mu.Lock()
	defer g.mu.Unlock()
	var all []int
	for n, times := range g.done {
		if times == 0 {
			all = append(all, n)
		}
	}
	return all
}
