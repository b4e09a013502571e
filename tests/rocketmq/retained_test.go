package rocketmq

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/relay"
)

var metaOn = []string{"enableMetaModule=true"}

var subscribers atomic.Int64 // of retains: each has a client id of its own

// retains demands that a new subscription at each node begins with want.
func retains(t *testing.T, what, filter string, want map[string]string, nodes ...*broker.Broker) {
	t.Helper()
	for i, n := range nodes {
		box := &mqtttest.Inbox{}
		c := mqtttest.ConnectAsync(t, n.TCP, fmt.Sprint("retained-", subscribers.Add(1)), box)
		testutil.Must(t, c.Subscribe(1, filter))
		testutil.Eventually(t, fmt.Sprintf("%s: node %d has what is retained", what, i), func() bool { return maps.Equal(box.Latest(), want) },
			func() string { return fmt.Sprintf("%v, want %v; %s", box.Latest(), want, box.State()) })
		c.Disconnect()
	}
}

// race is writers at several nodes that retain the same topics, and a subscriber that sees the order in which they came.
type race struct {
	t       *testing.T
	name    string
	box     *mqtttest.Inbox // of a subscriber that was there from the start
	writers []*mqtttest.Async
}

const raceTopics = 8

// write has all writers retain all topics, at QoS 1 and 2 in turn, n times each and without waiting for one another. What a writer is refused since its node is
// gone ends it.
func (r *race) write(n int) {
	var wg sync.WaitGroup
	for w, c := range r.writers {
		wg.Go(func() {
			for i := range n {
				topic := fmt.Sprint(r.name, "/", i%raceTopics)
				if mqtttest.Wait(c.Retain(topic, fmt.Sprint(w, " ", i, " ", time.Now().UnixNano()), byte(1+i/raceTopics%2)), topic) != nil {
					return
				}
			}
		})
	}
	wg.Wait()
}

// settled waits until what the subscriber was sent stays as it is, as a last message of each topic shows that all before it came.
func (r *race) settled(by *mqtttest.Async) map[string]string {
	r.t.Helper()
	end := fmt.Sprint("end ", time.Now().UnixNano())
	for i := range raceTopics {
		testutil.Must(r.t, by.Publish(fmt.Sprint(r.name, "/", i), end, 1))
	}
	testutil.Eventually(r.t, "all came", func() bool {
		for _, payload := range r.box.Latest() {
			if payload != end {
				return false
			}
		}
		return r.box.Count(end) == raceTopics
	}, r.box.State)
	last := map[string]string{}
	for _, d := range r.box.Deliveries() {
		if len(d.Payload) < 4 || d.Payload[:4] != "end " {
			last[d.Topic] = d.Payload
		}
	}
	return last
}

// agree waits until all nodes have the same: what was on its way in the node that was harmed may come late, and then counts for all.
func (r *race) agree(what string, nodes []*broker.Broker) {
	r.t.Helper()
	var all []map[string]string
	testutil.Eventually(r.t, what+": all nodes have the same", func() bool {
		all = nil
		for _, n := range nodes {
			all = append(all, r.first(n))
		}
		return !slices.ContainsFunc(all, func(is map[string]string) bool { return !maps.Equal(is, all[0]) })
	}, func() string { return fmt.Sprint(all) })
}

// first is what a new subscription at a node begins with.
func (r *race) first(n *broker.Broker) map[string]string {
	r.t.Helper()
	box := &mqtttest.Inbox{}
	c := mqtttest.ConnectAsync(r.t, n.TCP, fmt.Sprint("retained-", subscribers.Add(1)), box)
	defer c.Disconnect()
	testutil.Must(r.t, c.Subscribe(1, r.name+"/#"))
	testutil.Eventually(r.t, "all topics have a retained message", func() bool { return len(box.Latest()) == raceTopics }, box.State)
	return box.Latest()
}

// Writers at all nodes retain the same topics at once: all nodes, one that starts later too, end with the last message in the log. When one is
// halted, cut off from the log, or killed in the middle of it they end with the same: what was in the log and never acknowledged may be not retained. What is retained
// after that is so everywhere, and ends everywhere.
func TestRetainedIsTheSameEverywhere(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	cut := relay.New(t, c)
	cutOff := nodeOptions(c, metaOn...)
	cutOff.Namesrv, cutOff.Timers, cutOff.Errors = cut.Namesrv, broker.Failover(), true
	nodes := []*broker.Broker{mortalNode(t, c, metaOn...), broker.Start(t, cutOff), mortalNode(t, c, metaOn...)}
	r := &race{t: t, name: "race", box: &mqtttest.Inbox{}}
	testutil.Must(t, mqtttest.ConnectAsync(t, nodes[2].TCP, "race-all", r.box).Subscribe(1, r.name+"/#"))
	steady := mqtttest.ConnectAsync(t, nodes[0].TCP, "race-0", &mqtttest.Inbox{}, mqtttest.Persistent)
	r.writers = []*mqtttest.Async{steady, mqtttest.ConnectAsync(t, nodes[1].TCP, "race-1", &mqtttest.Inbox{}, mqtttest.Persistent), mqtttest.ConnectAsync(t, nodes[2].TCP, "race-2", &mqtttest.Inbox{})}

	r.write(40 * raceTopics)
	retains(t, "at once", "race/#", r.settled(steady), nodes...)
	retains(t, "a fresh node", "race/#", r.settled(steady), mortalNode(t, c, metaOn...))

	for _, is := range []struct {
		what       string
		harm, mend func()
	}{
		{"halted", nodes[1].Pause, nodes[1].Resume},
		{"cut", cut.Cut, cut.Heal},
		{"killed", nodes[1].Kill, nodes[1].Start},
	} {
		r.writers[1] = mqtttest.ResumeAsync(t, nodes[1].TCP, "race-1", &mqtttest.Inbox{})
		done := make(chan struct{})
		go func() {
			defer close(done)
			r.write(10 * raceTopics)
		}()
		is.harm()
		began := time.Now()
		steady.MustRetain(t, "race/0", "while one is "+is.what, 1)
		testutil.WaitUntil(began.Add(broker.NodeTimeout() + time.Second))
		is.mend()
		<-done
		r.agree(is.what, nodes)
		want := map[string]string{}
		for i := range raceTopics {
			topic, payload := fmt.Sprint("race/", i), fmt.Sprint(i, " after it was ", is.what)
			steady.MustRetain(t, topic, payload, 1)
			want[topic] = payload
		}
		retains(t, "after it was "+is.what, "race/#", want, nodes...)
	}

	for i := range raceTopics {
		steady.MustRetain(t, fmt.Sprint("race/", i), "", 1)
	}
	retains(t, "ended", "race/#", map[string]string{}, nodes...)
	testutil.Eventually(t, "none is counted in the end", func() bool { return metric(t, nodes[0], "rocketmq_retained_messages") == 0 })
}

// A message whose first copy reached RocketMQ, but not the answer, is sent again. It counts where its first copy stands, as it does to who is subscribed: what was retained between
// the two is what stays, and who has subscribed between the two gets it.
func TestRetainedSentTwice(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	cut := relay.New(t, c)
	o := nodeOptions(c, metaOn...)
	o.Namesrv, o.Timers, o.Errors = cut.Namesrv, broker.NoFailover(), true
	behind := broker.Start(t, o)
	other := node(t, c, metaOn...)
	pub, steady := mqtttest.ConnectAsync(t, behind.TCP, "twice-pub", &mqtttest.Inbox{}, mqtttest.Persistent), mqtttest.ConnectAsync(t, other.TCP, "twice-steady", &mqtttest.Inbox{})
	seen := &mqtttest.Inbox{}
	testutil.Must(t, mqtttest.ConnectAsync(t, other.TCP, "twice-seen", seen).Subscribe(1, "twice/#"))
	for _, by := range []*mqtttest.Async{steady, pub} { // both nodes know where the topics stand
		by.MustRetain(t, "twice/begin", "x", 1)
	}

	for i, between := range []bool{true, false} {
		topic, first := fmt.Sprint("twice/", i), fmt.Sprint("first ", i)
		resent := metric(t, behind, "rocketmq_resends_total")
		cut.Mute()
		acked := pub.Retain(topic, first, 1)
		testutil.Eventually(t, "its first copy is there", func() bool { return seen.Count(first) == 1 }, seen.State)
		want := first
		if between {
			want = fmt.Sprint("between ", i)
			steady.MustRetain(t, topic, want, 1)
		}
		box := &mqtttest.Inbox{}
		testutil.Must(t, mqtttest.ConnectAsync(t, other.TCP, fmt.Sprint("twice-", i), box).Subscribe(1, topic))
		cut.Cut()
		cut.Heal()
		testutil.Must(t, mqtttest.Wait(acked, topic))
		if metric(t, behind, "rocketmq_resends_total") == resent {
			t.Error("it was not sent again")
		}
		testutil.Eventually(t, want+" is what the subscription begins with", func() bool { return box.Latest()[topic] == want }, box.State)
		retains(t, want, topic, map[string]string{topic: want}, behind, other)
		if between && box.Count(first) != 0 || seen.Count(first) != 1 {
			t.Errorf("what was replaced came again: %s; %s", box.State(), seen.State())
		}
	}
}

// What is retained and acknowledged at one node is what a subscription at another begins with, or comes right after it: one of both, whenever SUBSCRIBE comes.
func TestRetainedReachesWhoeverSubscribesMeanwhile(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	here, there := node(t, c, metaOn...), node(t, c, metaOn...)
	pub := mqtttest.ConnectAsync(t, here.TCP, "meanwhile-pub", &mqtttest.Inbox{})
	tries := testutil.Size(t, 100, 300)
	for i := range tries {
		topic, want := fmt.Sprint("meanwhile/", i%7), fmt.Sprint(i)
		box := &mqtttest.Inbox{}
		sub := mqtttest.ConnectAsync(t, there.TCP, fmt.Sprint("meanwhile-", i), box)
		acked := pub.Retain(topic, want, 1)
		testutil.Must(t, sub.Subscribe(1, topic))
		testutil.Must(t, mqtttest.Wait(acked, topic))
		testutil.Eventually(t, "number "+want+" comes", func() bool { return box.Latest()[topic] == want }, box.State)
		if n := box.Count(want); n != 1 {
			t.Errorf("number %d came %d times", i, n)
		}
		sub.Disconnect()
	}
	t.Logf("%v of %d were late", metric(t, there, "rocketmq_retained_late_total"), tries)
}

// The first message that is ever published below a first level, retained, right after SUBACK, comes once: it is new to the subscription, at whichever node.
func TestRetainedIsTheFirstOfItsTopic(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	nodes := []*broker.Broker{node(t, c, metaOn...), node(t, c, metaOn...)}
	pub, box := mqtttest.ConnectAsync(t, nodes[0].TCP, "first-pub", &mqtttest.Inbox{}), &mqtttest.Inbox{}
	tries := testutil.Size(t, 4, 20)
	for i := range tries {
		first := fmt.Sprint("first-", i)
		sub := mqtttest.ConnectAsync(t, nodes[i%2].TCP, "first-sub", box)
		testutil.Must(t, sub.Subscribe(1, first+"/#"))
		pub.MustRetain(t, first+"/x", first, 1)
		testutil.Must(t, pub.Publish(first+"/x", "end "+first, 1))
		testutil.Eventually(t, "both come", func() bool { return box.Count(first) > 0 && box.Count("end "+first) == 1 }, box.State)
		pub.MustRetain(t, first+"/x", "", 1)
		sub.Disconnect()
	}
	twice, retained := 0, 0
	for i := range tries {
		first := fmt.Sprint("first-", i)
		if box.Count(first) != 1 {
			twice++
		}
		if box.Packets(first)[0].Retain {
			retained++
		}
	}
	if twice > 0 || retained > 0 {
		t.Errorf("of %d messages %d came twice, %d with RETAIN", tries, twice, retained)
	}
}

// A session that left right after SUBACK gets what is retained when it is back. What was retained meanwhile below a first level that nobody had used comes once.
func TestRetainedWhileAwayInNewTopic(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	n := node(t, c, metaOn...)
	pub := mqtttest.ConnectAsync(t, n.TCP, "away-pub", &mqtttest.Inbox{})
	for i := range 2 {
		pub.MustRetain(t, fmt.Sprint("away-", i, "/away"), "before", 1)
	}
	for qos := byte(1); qos <= 2; qos++ {
		id, topic, fresh := fmt.Sprint("away-sub", qos), fmt.Sprint("away-new", qos, "/away"), fmt.Sprint("meanwhile ", qos)
		subscribeAndLeave(t, n.TCP, id, "+/away")
		pub.MustRetain(t, topic, fresh, qos)
		box := &mqtttest.Inbox{}
		mqtttest.ConnectAsync(t, n.TCP, id, box, mqtttest.Persistent)
		testutil.Must(t, pub.Publish(topic, "end", qos)) // comes behind it, however that comes: order holds per QoS
		testutil.Eventually(t, "all comes", func() bool { return box.Count("end") == 1 && box.Count("before") >= 2 }, box.State)
		if n := box.Count(fresh); n != 1 || box.Packets(fresh)[0].Retain {
			t.Errorf("QoS %d: what was retained meanwhile came %d times: %s", qos, n, box.State())
		}
	}
}

// subscribeAndLeave leaves a session that is owed retained messages: it has room for one, and there are more.
func subscribeAndLeave(t *testing.T, addr, id, filter string) {
	t.Helper()
	c := mqtttest.Connect(t, addr, &mqtt.Connect{Version: mqtt.V5, ClientID: []byte(id), SessionExpiry: 3600, ReceiveMaximum: 1})
	c.Subscribe(filter, 2)
	c.Disconnect()
}

// A message beyond the quota is delivered, and not retained.
func TestRetainedQuota(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	n := node(t, c, "enableMetaModule=true", "maxRetainedTopicNum=3")
	box := &mqtttest.Inbox{}
	pub := mqtttest.ConnectAsync(t, n.TCP, "quota", box)
	testutil.Must(t, pub.Subscribe(1, "quota-retained/#"))
	for i := range 3 {
		pub.MustRetain(t, fmt.Sprint("quota-retained/", i), "x", 1)
	}
	testutil.Eventually(t, "they are known", func() bool { return box.Count("x") == 3 && metric(t, n, "rocketmq_retained_messages") >= 3 })
	pub.MustRetain(t, "quota-retained/more", "delivered only", 1)
	pub.MustRetain(t, "quota-retained/0", "", 1) // makes room at once
	pub.MustRetain(t, "quota-retained/more", "retained", 1)
	testutil.Eventually(t, "both are delivered", func() bool { return box.Count("delivered only") == 1 && box.Count("retained") == 1 })
	late := &mqtttest.Inbox{}
	testutil.Must(t, mqtttest.ConnectAsync(t, n.TCP, "quota-late", late).Subscribe(1, "quota-retained/#"))
	testutil.Eventually(t, "three are retained", func() bool { return late.Count("x") == 2 && late.Count("retained") == 1 })
	if late.Count("delivered only") != 0 {
		t.Error("the message beyond the quota is retained")
	}
}
