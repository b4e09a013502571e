package session

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// edit runs the steps of a script: "+FILTER" subscribes at QoS 2, "0FILTER" subscribes at QoS 0,
// and "-FILTER" unsubscribes. Commas join such steps into one packet. Any other step is a topic to
// which pub publishes.
func (cl *client) edit(pub *client, script string) {
	cl.t.Helper()
	for step := range strings.FieldsSeq(script) {
		switch step[0] {
		case '+', '0':
			cl.packet(packetOfStep(step))
			cl.next(mqtt.SUBACK, &mqtt.Suback{Type: mqtt.SUBACK})
		case '-':
			cl.packet(packetOfStep(step))
			cl.next(mqtt.UNSUBACK, &mqtt.Suback{Type: mqtt.UNSUBACK})
		default:
			pub.send(step, step, 1)
		}
	}
}

func packetOfStep(step string) packet {
	sub, unsub := &mqtt.Subscribe{PacketID: 4}, &mqtt.Unsubscribe{PacketID: 4}
	for part := range strings.SplitSeq(step, ",") {
		f := mqtt.SubscribeFilter{Filter: []byte(part[1:])}
		if part[0] == '+' {
			f.QoS = 2
		}
		sub.Filters, unsub.Filters = append(sub.Filters, f), append(unsub.Filters, f.Filter)
	}
	if step[0] == '-' {
		return unsub
	}
	return sub
}

// drain makes room on a full connection, and expects exactly the given messages of a script.
func (cl *client) drain(want ...string) {
	cl.t.Helper()
	cl.full.Store(false)
	cl.c.Drained()
	got := cl.payloads(len(want))
	slices.Sort(got)
	if !slices.Equal(got, want) {
		cl.t.Fatalf("received %v, want %v", got, want)
	}
	cl.nothing()
}

func (b *broker) countEnded(id string) int {
	b.t.Helper()
	testutil.Settle(b.t)
	s, err := b.store.Load(id)
	testutil.Must(b.t, err)
	if s == nil {
		return 0
	}
	return len(s.Ended().All())
}

func TestBacklogSurvivesUnsubscribe(t *testing.T) {
	for name, tt := range map[string]struct {
		script, want string
		records      int
	}{
		"wider":            {"a/0 +a/+ a/1 a/x/y +a/# a/2 -a/+ a/3", "a/1 a/2 a/3", 1},
		"narrower":         {"+a/+ a/1 a/2 +a/1 -a/+", "a/1", 1},
		"split":            {"+a/+ a/1 a/2 a/3 +a/1 +a/2 -a/+", "a/1 a/2", 1},
		"older heir":       {"+a/# +a/+ a/1 -a/+", "a/1", 0},
		"no overlap":       {"+a/+ a/1 +b/+ -a/+", "", 0},
		"heir with QoS 0":  {"+a/+ a/1 0a/# -a/+", "", 0},
		"ended with QoS 0": {"+b b 0a/+ a/1 +a/# -a/+", "b", 0},
		"lowered to QoS 0": {"+a/+ a/1 +a/# 0a/+", "a/1", 1},
		"shared heir":      {"+a/+ a/1 +$share/g/a/# -a/+", "", 0},
		"shared ended":     {"+b b +$share/g/a a +# -$share/g/a", "b", 0},
		"heir too late":    {"+a/+ a/1 a/2 +a/1 -a/+ +a/2", "a/1", 1},
		"heir ends":        {"+b +a/+ a/1 +a/# -a/+ -a/# +#", "", 1},
		"chain":            {"+a/1 a/1 a/2 +a/+ -a/1 a/3 +# -a/+", "a/1 a/3", 2},
		"quiet chain":      {"+a/1 a/1 +a/+ -a/1 +# -a/+", "a/1", 2},
		"narrow link":      {"+a/+ a/1 a/2 +a/1 -a/+ +# -a/1", "a/1", 2},
		"back and forth":   {"+a/+ a/1 +a/# -a/+ a/2 +a/+ -a/# a/3 +a/# -a/+", "a/1 a/2 a/3", 2},
		"one packet":       {"+a +b a b c +# -a,-b,-a", "a b", 2},
		"chain at once":    {"+a/1 a/1 a/2 +a/+ a/3 +# -a/+,-a/1", "a/1 a/3", 2},
		"lowered at once":  {"+a +b a b 0a,+#,0b", "a b", 2},
		"raised again":     {"+a a 0a,+a", "a", 0},
		"beyond the limit": {"+a +b a b +# -a -b +c c +d -d ++ -c -# +# -+", "a b c", 4},
	} {
		for _, then := range []string{"clean", "connected", "resumed", "reconnect", "crash"} {
			testutil.Simulate(t, name+"/"+then, func(t *testing.T) {
				b := newBroker(t, func(b *broker) { b.limits.Subscriptions = 3 })
				pub, _ := b.connect(mqtt.V5, "pub")
				options := []func(*mqtt.Connect){keep}
				if then == "clean" {
					options = nil
				}
				if then == "resumed" {
					b.sleep("sub", "earlier", 1)
				}
				sub, _ := b.connect(mqtt.V5, "sub", options...)
				if then == "resumed" {
					sub.edit(pub, "-earlier")
				}
				sub.full.Store(true)
				sub.edit(pub, tt.script)
				if n := b.countEnded("sub"); then != "clean" && n != tt.records {
					t.Errorf("%d records, want %d", n, tt.records)
				}
				if then == "crash" {
					b.crash()
				}
				if then == "crash" || then == "reconnect" {
					sub, _ = b.connect(mqtt.V5, "sub", keep)
				}
				sub.drain(strings.Fields(tt.want)...)
				testutil.Eventually(t, "the records end with the backlog", func() bool { return b.countEnded("sub") == 0 })
			})
		}
	}
}

// Messages in flight are not recorded one by one, so after a crash they are read again.
func TestInheritedMessagesInFlightSurviveACrash(t *testing.T) {
	for _, qos := range []byte{1, 2} {
		testutil.Simulate(t, fmt.Sprint("QoS ", qos), func(t *testing.T) {
			b := newBroker(t)
			one := func(p *mqtt.Connect) { p.ReceiveMaximum = 1 }
			pub, _ := b.connect(mqtt.V5, "pub")
			sub, _ := b.connect(mqtt.V5, "sub", keep, one)
			sub.subscribe("a/+", qos)
			pub.send("a/1", "first", 2)
			pub.send("a/1", "second", 2)
			first := sub.wantPublish("a/1", "first", qos)
			sub.edit(pub, "+a/# -a/+")
			sub.accept(first)
			sub.wantPublish("a/1", "second", qos)
			testutil.WaitUntil(time.Now().Add(3 * tickInterval))
			b.crash()
			sub, _ = b.connect(mqtt.V5, "sub", keep, one)
			sub.accept(sub.wantPublish("a/1", "second", qos))
			sub.nothing()
		})
	}
}

func TestUnsubscribeFailsIfItsBacklogCannotBeKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, with := hooked()
		b := newBroker(t, with)
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.full.Store(true)
		sub.edit(pub, "+a/+ a/1 +a/#")
		h.set(func(c *store.Change) error {
			if c.Kind == store.Subscribe {
				return store.ErrFull
			}
			return nil
		})
		sub.packet(&mqtt.Unsubscribe{PacketID: 4, Filters: [][]byte{[]byte("a/+")}})
		sub.wantDisconnect(mqtt.QuotaExceeded)
		sub.gone()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.drain("a/1")
	})
}

// A request for history moves the cursor back over messages that the ended filter has delivered.
func TestHistoryDoesNotRepeatAnEndedFilter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.edit(pub, "b +a/+ a/1")
		sub.drain("a/1")
		sub.full.Store(true)
		sub.edit(pub, "a/2 +a/# -a/+")
		sub.subscribeFrom("beginning", "b", 1)
		b.crash()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.drain("a/2", "b")
	})
}

func TestInheritedMessageOutlivesRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		b := newBroker(t, func(b *broker) { b.retains = true })
		week := func(p *mqtt.Connect) { p.CleanStart, p.SessionExpiry = false, uint32(7*day/time.Second) }
		name := "a/"
		for queueOf(name) != 0 { // the embedded store knows only this queue
			name += "x"
		}
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub", week)
		sub.full.Store(true)
		sub.edit(pub, "++/+ "+name+" a/only/new b/old +a/# -+/+")
		sub.gone()
		for range 6 {
			b.clock.move(day)
			pub.send("telemetry", "from another client", 1)
		}
		testutil.Eventually(t, "retention has deleted the first segments", func() bool { return b.store.Stats().Dropped >= 2 })
		if kept := b.store.Stats().Kept; kept != 1 {
			t.Errorf("%d messages were kept, want only the inherited one", kept)
		}
		sub, _ = b.connect(mqtt.V5, "sub", week)
		sub.drain(name)
	})
}
