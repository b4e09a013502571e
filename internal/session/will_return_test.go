package session

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const (
	returnGrace = 5 * time.Second
	returnTick  = 200 * time.Millisecond
)

func withReturnGrace(b *broker) { b.grace, b.limits.ProgressInterval = returnGrace, returnTick }

// outage runs a test of held wills on a standalone broker or in a cluster.
type outage struct {
	t *testing.T
	// broker is where clients connect now, and other is a node that outlives its failure. The two
	// are the same for a standalone broker.
	broker, other *broker
	fail          func() // ends the node, and updates broker
}

// forEachOutage runs a test for each way in which a node can end.
func forEachOutage(t *testing.T, name string, test func(*outage)) {
	for how, end := range ends {
		testutil.Simulate(t, name+"/standalone "+how, func(t *testing.T) {
			b := newBroker(t, meta, runningClock, withReturnGrace)
			b.watch().gone()
			o := &outage{t: t, broker: b, other: b}
			o.fail = func() {
				o.wait(time.Second)
				end(b)
				o.wait(quiet)
			}
			test(o)
		})
	}
	for how, end := range nodeEnds {
		testutil.Simulate(t, name+"/cluster "+how, func(t *testing.T) { test(newClusterOutage(t, end)) })
	}
}

var nodeEnds = map[string]func(*process){"shutdown": (*process).shutDown, "crash": (*process).kill}

func newClusterOutage(t *testing.T, end func(*process), change ...func(*cluster)) *outage {
	all := newCluster(t, 0)
	all.grace, all.tickEvery = returnGrace, returnTick
	for _, f := range change {
		f(all)
	}
	for range 4 {
		all.start()
	}
	all.nodes[3].watch()

	current := 0
	o := &outage{t: t, broker: all.nodes[0].broker, other: all.nodes[3].broker}
	o.fail = func() {
		o.wait(time.Second)
		end(all.nodes[current])
		current++
		o.broker = all.nodes[current].broker
		o.wait(quiet)
	}
	o.wait(all.grace) // a node that has just started publishes no held wills
	return o
}

func (o *outage) wait(d time.Duration) {
	testutil.WaitUntil(time.Now().Add(d))
	testutil.Settle(o.t)
}

// program connects with a will that does not depend on the client ID.
func (o *outage) program(id string, change ...func(*mqtt.Connect)) *client {
	cl, _ := o.broker.connect(mqtt.V5, id, slices.Concat([]func(*mqtt.Connect){asProgram}, change)...)
	return cl
}

func asProgram(p *mqtt.Connect) {
	p.HasUsername, p.Username = true, []byte("gateway")
	p.HasWill, p.Will = true, mqtt.Will{Topic: []byte("w/state"), Payload: []byte("offline"), QoS: 1}
}

func withPayload(payload string) func(*mqtt.Connect) {
	return func(p *mqtt.Connect) { p.Will.Payload = []byte(payload) }
}

// wills waits until every will must have been published, and counts them by payload.
func (o *outage) wills() map[string]int {
	o.wait(2 * returnGrace)
	watch, _ := o.other.connect(mqtt.V5, "watch", keep)
	got := map[string]int{}
	for watch.wait(); len(watch.got) > 0; watch.wait() {
		for len(watch.got) > 0 {
			p := &mqtt.Publish{}
			watch.next(mqtt.PUBLISH, p)
			got[string(p.Payload)]++
			watch.accept(p)
		}
	}
	return got
}

func (cl *client) wait() {
	testutil.WaitUntil(time.Now().Add(quiet))
	testutil.Settle(cl.t)
}

func (o *outage) wantWills(want int) {
	o.t.Helper()
	if got := o.wills()["offline"]; got != want {
		o.t.Errorf("%d wills were published, want %d", got, want)
	}
}

func (cl *client) leave() {
	cl.packet(&mqtt.Disconnect{})
	cl.gone()
}

// The connection "old" has a will, and its node fails. Each case continues from there.
func TestReturnUnderNewID(t *testing.T) {
	for i, c := range []struct {
		name  string
		after func(o *outage)
		wills int
	}{
		{"nobody returns", func(*outage) {}, 1},
		{"returns at once", func(o *outage) { o.program("new") }, 0},
		{"returns at the end of the grace period", func(o *outage) { o.wait(returnGrace - 400*time.Millisecond); o.program("new") }, 0},
		{"returns too late", func(o *outage) { o.wait(2 * returnGrace); o.program("new") }, 1},
		{"gets an ID from the broker", func(o *outage) { o.program("") }, 0},
		{"has a persistent session", func(o *outage) { o.program("new", keep) }, 0},
		{"has another QoS", func(o *outage) { o.program("new", func(p *mqtt.Connect) { p.Will.QoS = 0 }) }, 0},
		{"has another user", func(o *outage) { o.program("new", func(p *mqtt.Connect) { p.Username = []byte("x") }) }, 1},
		{"has another topic", func(o *outage) { o.program("new", func(p *mqtt.Connect) { p.Will.Topic = []byte("w/x") }) }, 1},
		{"has another payload", func(o *outage) { o.program("new", withPayload("x")) }, 1},
		{"has no will", func(o *outage) { o.program("new", func(p *mqtt.Connect) { p.HasWill = false }) }, 1},
		{"leaves at once", func(o *outage) { o.program("new").leave() }, 1},
		{"leaves within the grace period", func(o *outage) { o.stay("new").leave() }, 1},
		{"leaves a persistent session", func(o *outage) { o.stay("new", keep).leave() }, 1},
		{"leaves later", func(o *outage) { cl := o.stay("new"); o.wait(returnGrace); cl.leave() }, 0},
		{"is lost within the grace period", func(o *outage) { o.stay("new").gone() }, 2},
		{"leaves, and returns again", func(o *outage) { o.stay("new").leave(); o.program("newer") }, 0},
		{"is lost, and keeps its ID", func(o *outage) { o.stay("new").gone(); o.program("new") }, 1},
		{"is lost, and resumes its session", func(o *outage) { o.stay("new", keep).gone(); o.program("new", keep) }, 1},
		{"takes its connection over", func(o *outage) { o.stay("new"); o.program("new") }, 1},
		{"leaves before the old ID returns", func(o *outage) { o.stay("new").leave(); o.program("old", keep) }, 0},
		{"leaves after the old ID has returned", func(o *outage) { cl := o.stay("new"); o.program("old", keep); cl.leave() }, 0},
		{"leaves after the old ID has returned without a session", func(o *outage) {
			cl := o.stay("new")
			old, _ := o.other.connect(mqtt.V5, "old", asProgram, func(p *mqtt.Connect) { p.HasWill = false })
			cl.leave()
			old.nothing()
		}, 0},
		{"meets a second failure", func(o *outage) { o.stay("new"); o.fail(); o.program("newer") }, 0},
		{"does not survive a second failure", func(o *outage) { o.stay("new"); o.fail() }, 1},
	} {
		for _, persistent := range testutil.Short([]bool{i%2 == 0}, []bool{false, true}) {
			forEachOutage(t, fmt.Sprintf("%s/persistent %v", c.name, persistent), func(o *outage) {
				o.program("old", func(p *mqtt.Connect) {
					if persistent {
						keep(p)
					}
				})
				o.fail()
				c.after(o)
				o.wantWills(c.wills)
			})
		}
	}
}

// stay connects a program, and waits until a crashed node has been declared dead.
func (o *outage) stay(id string, change ...func(*mqtt.Connect)) *client {
	cl := o.program(id, change...)
	o.wait(3 * time.Second)
	return cl
}

func TestReturnWithdrawsOneWill(t *testing.T) {
	forEachOutage(t, "", func(o *outage) {
		o.program("a")
		o.program("b")
		o.fail()
		o.program("new")
		o.wantWills(1)
	})
}

func TestKnownIDIsNoReturn(t *testing.T) {
	forEachOutage(t, "", func(o *outage) {
		o.program("sleeper", keep).leave()
		o.program("twin")
		o.program("old")
		o.fail()
		o.program("sleeper")
		o.program("twin")
		o.wantWills(1)
	})
}

// Only a connection that began after the failure is a return, whatever RocketMQ's clock shows.
func TestEarlierConnectionIsNoReturn(t *testing.T) {
	for how, end := range nodeEnds {
		for _, ahead := range []time.Duration{0, 4 * time.Second, -4 * time.Second} {
			testutil.Simulate(t, fmt.Sprint(how, " ", ahead), func(t *testing.T) {
				o := newClusterOutage(t, end, func(c *cluster) { c.logAhead = ahead })
				o.other.connect(mqtt.V5, "twin", asProgram)
				o.program("old")
				o.program("returns", withPayload("x"))
				o.fail()
				o.program("returned", withPayload("x"))
				if got := o.wills(); !maps.Equal(got, map[string]int{"offline": 1}) {
					t.Errorf("wills: %v", got)
				}
			})
		}
	}
}

// Only a will that waits because of its node is held.
func TestWillDelayIsNotWithdrawn(t *testing.T) {
	forEachOutage(t, "", func(o *outage) {
		o.program("old", keep, func(p *mqtt.Connect) { p.Will.Delay = 4 }).gone()
		o.fail()
		o.program("new")
		o.wantWills(1)
	})
}

func TestHeldWillWithLongDelay(t *testing.T) {
	forEachOutage(t, "", func(o *outage) {
		o.program("old", keep, func(p *mqtt.Connect) { p.Will.Delay = 20 })
		o.fail()
		o.program("new")
		o.wait(20 * time.Second)
		o.wantWills(0)
	})
}

// The node that would publish the will leaves the other nodes time to withdraw it.
func TestReturnWhenGraceEndsBeforeFence(t *testing.T) {
	testutil.Simulate(t, "", func(t *testing.T) {
		o := newClusterOutage(t, (*process).kill, func(c *cluster) { c.grace = time.Second })
		const programs = 20
		for i := range programs {
			o.program(fmt.Sprint("old", i), withPayload(fmt.Sprint(i)))
		}
		o.fail()
		for i := range programs {
			o.program(fmt.Sprint("new", i), withPayload(fmt.Sprint(i)))
		}
		if got := o.wills(); len(got) > 0 {
			t.Errorf("wills: %v", got)
		}
	})
}

// The old session keeps its subscriptions and its messages, also if its will is put back.
func TestReturnKeepsOldSession(t *testing.T) {
	forEachOutage(t, "", func(o *outage) {
		o.program("old", keep).subscribe("commands", 1)
		o.fail()
		cl := o.stay("new")
		cl.publish("commands", "open", 1, 1)
		cl.wantAck(mqtt.PUBACK, 1, mqtt.Success)
		cl.leave()
		o.wantWills(1)
		o.program("old", keep).wantPublish("commands", "open", 1)
	})
}

// Of a fleet that shares a user and a will topic, exactly the devices that stay away are reported.
func TestHalfOfFleetReturns(t *testing.T) {
	devices := testutil.Short(100, 1000)
	for _, c := range []struct {
		name              string
		newIDs, identical bool
	}{
		{"fixed IDs and identical wills", false, true},
		{"new IDs and a payload for each", true, false},
		{"new IDs and identical wills", true, true},
	} {
		forEachOutage(t, c.name, func(o *outage) {
			payload := func(i int) string { return map[bool]string{true: "offline", false: fmt.Sprint(i)}[c.identical] }
			for i := range devices {
				o.program(fmt.Sprint("d", i), withPayload(payload(i)))
			}
			o.fail()

			want := map[string]int{}
			for i := 0; i < devices; i += 2 {
				id := fmt.Sprint("d", i)
				if c.newIDs {
					id += "-new"
				}
				b := []*broker{o.broker, o.other}[i/2%2]
				b.connect(mqtt.V5, id, asProgram, withPayload(payload(i)))
				want[payload(i+1)]++
			}
			if got := o.wills(); !maps.Equal(got, want) {
				o.t.Errorf("got the wills %v, want %v", got, want)
			}
		})
	}
}

// heldWillStore counts the reads of held wills, and can delay the publication of wills.
type heldWillStore struct {
	store.Store
	reads atomic.Int64
	delay time.Duration
}

// HeldWill implements store.Store.
func (s *heldWillStore) HeldWill(client string) (*store.HeldWill, error) {
	s.reads.Add(1)
	return s.Store.HeldWill(client)
}

// Append implements store.Store.
func (s *heldWillStore) Append(m *store.Message, done store.Completion, token uint64) {
	if m.Will {
		<-time.After(s.delay)
	}
	s.Store.Append(m, done, token)
}

func newHeldWillBroker(t *testing.T, s *heldWillStore) *broker {
	wrap := func(inner store.Store) store.Store {
		s.Store = inner
		return s
	}
	return newBroker(t, meta, runningClock, withReturnGrace, func(b *broker) { b.wrap = wrap })
}

// Each held will is read once, and once more by the connection that withdraws it.
func TestReturnDoesNotSearch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const held = 50
		s := &heldWillStore{}
		o := &outage{t: t, broker: newHeldWillBroker(t, s)}
		for i := range held {
			o.program(fmt.Sprint("old", i))
		}
		o.broker.restart()
		o.wait(time.Second)
		o.program("new")
		o.program("stranger", withPayload("x"))
		if got := s.reads.Load(); got != held+1 {
			t.Errorf("%d reads, want %d", got, held+1)
		}
	})
}

// A program that returns while its will is being published retains "online" after that will.
func TestReturnFollowsClaimedWill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHeldWillBroker(t, &heldWillStore{delay: time.Second})
		o := &outage{t: t, broker: b}
		retained := func(p *mqtt.Connect) { p.Will.Retain = true }
		o.program("old", retained)
		b.crash()
		o.wait(returnGrace + 2*returnTick)

		cl := o.program("new", retained)
		cl.publish("w/state", "online", 1, 1, retain)
		cl.wantAck(mqtt.PUBACK, 1, mqtt.Success)
		o.wait(returnGrace)
		b.watch().wantPublish("w/state", "online", 1)
	})
}
