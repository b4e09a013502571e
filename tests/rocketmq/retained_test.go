//go:build rocketmq || long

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

var subscribers atomic.Int64 // gives each subscriber a unique client ID

// expectRetained checks that a new subscription on each node receives the retained messages in
// want.
func expectRetained(t *testing.T, what, filter string, want map[string]string, nodes ...*broker.Broker) {
	t.Helper()
	for i, n := range nodes {
		box := &mqtttest.Inbox{}
		c := mqtttest.ConnectAsync(t, n.TCP, fmt.Sprint("retained-", subscribers.Add(1)), box)
		testutil.Must(t, c.Subscribe(1, filter))
		testutil.Eventually(t, fmt.Sprintf("%s: node %d has the retained messages", what, i),
			func() bool { return maps.Equal(box.Latest(), want) },
			func() string { return fmt.Sprintf("%v, want %v; %s", box.Latest(), want, box.State()) })
		c.Disconnect()
	}
}

// race is a set of writers on several nodes that publish retained messages to the same topics, and
// a subscriber that observes their order.
type race struct {
	t       *testing.T
	name    string
	box     *mqtttest.Inbox // inbox of a subscriber that has been connected from the start
	writers []*mqtttest.Async
}

const raceTopics = 8

// write makes each writer publish n retained messages across all topics, concurrently and at both
// QoS 1 and QoS 2. A writer stops at its first failed publish, which happens when its node is down.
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

// settled publishes a marker to each topic and waits for the markers, which shows that all earlier
// messages have arrived. It returns the last message before the marker on each topic.
func (r *race) settled(by *mqtttest.Async) map[string]string {
	r.t.Helper()
	end := fmt.Sprint("end ", time.Now().UnixNano())
	for i := range raceTopics {
		testutil.Must(r.t, by.Publish(fmt.Sprint(r.name, "/", i), end, 1))
	}
	testutil.Eventually(r.t, "all markers arrive", func() bool {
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

// agree waits until all nodes have the same retained messages. A message that was in flight on the
// disrupted node may be stored late, in which case it takes effect on all nodes.
func (r *race) agree(what string, nodes []*broker.Broker) {
	r.t.Helper()
	var all []map[string]string
	testutil.Eventually(r.t, what+": all nodes have the same retained messages", func() bool {
		all = nil
		for _, n := range nodes {
			all = append(all, r.retainedAt(n))
		}
		return !slices.ContainsFunc(all, func(is map[string]string) bool { return !maps.Equal(is, all[0]) })
	}, func() string { return fmt.Sprint(all) })
}

// retainedAt returns the retained messages that a new subscription on a node receives.
func (r *race) retainedAt(n *broker.Broker) map[string]string {
	r.t.Helper()
	box := &mqtttest.Inbox{}
	c := mqtttest.ConnectAsync(r.t, n.TCP, fmt.Sprint("retained-", subscribers.Add(1)), box)
	defer c.Disconnect()
	testutil.Must(r.t, c.Subscribe(1, r.name+"/#"))
	testutil.Eventually(r.t, "all topics have a retained message", func() bool { return len(box.Latest()) == raceTopics }, box.State)
	return box.Latest()
}

// Writers on all nodes concurrently publish retained messages to the same topics. For each topic,
// every node ends up retaining the message that is last in the log, even a node that starts later.
// If a node is paused, partitioned from RocketMQ or killed in the meantime, the nodes still agree,
// although a message that was stored but never acknowledged might not be retained. Later updates
// and deletions take effect on all nodes.
func TestRetainedIsTheSameEverywhere(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	cut := relay.New(t, c)
	relayed := nodeOptions(c, metaOn...)
	relayed.Namesrv, relayed.Timers, relayed.AllowErrors = cut.Namesrv, broker.Failover(), true
	nodes := []*broker.Broker{failoverNode(t, c, metaOn...), broker.Start(t, relayed), failoverNode(t, c, metaOn...)}
	r := &race{t: t, name: "race", box: &mqtttest.Inbox{}}
	testutil.Must(t, mqtttest.ConnectAsync(t, nodes[2].TCP, "race-all", r.box).Subscribe(1, r.name+"/#"))
	steady := mqtttest.ConnectAsync(t, nodes[0].TCP, "race-0", &mqtttest.Inbox{}, mqtttest.Persistent)
	r.writers = []*mqtttest.Async{
		steady, mqtttest.ConnectAsync(t, nodes[1].TCP, "race-1", &mqtttest.Inbox{}, mqtttest.Persistent),
		mqtttest.ConnectAsync(t, nodes[2].TCP, "race-2", &mqtttest.Inbox{}),
	}

	r.write(40 * raceTopics)
	expectRetained(t, "concurrent writers", "race/#", r.settled(steady), nodes...)
	expectRetained(t, "a fresh node", "race/#", r.settled(steady), failoverNode(t, c, metaOn...))

	for _, is := range []struct {
		what          string
		disrupt, heal func()
	}{
		{"paused", nodes[1].Pause, nodes[1].Resume},
		{"cut", cut.Cut, cut.Heal},
		{"killed", nodes[1].Kill, nodes[1].Start},
	} {
		r.writers[1] = mqtttest.ResumeAsync(t, nodes[1].TCP, "race-1", &mqtttest.Inbox{})
		done := make(chan struct{})
		go func() {
			defer close(done)
			r.write(10 * raceTopics)
		}()
		is.disrupt()
		began := time.Now()
		steady.MustRetain(t, "race/0", "while one is "+is.what, 1)
		testutil.WaitUntil(began.Add(broker.NodeTimeout() + time.Second))
		is.heal()
		<-done
		r.agree(is.what, nodes)
		want := map[string]string{}
		for i := range raceTopics {
			topic, payload := fmt.Sprint("race/", i), fmt.Sprint(i, " after it was ", is.what)
			steady.MustRetain(t, topic, payload, 1)
			want[topic] = payload
		}
		expectRetained(t, "after it was "+is.what, "race/#", want, nodes...)
	}

	for i := range raceTopics {
		steady.MustRetain(t, fmt.Sprint("race/", i), "", 1)
	}
	expectRetained(t, "ended", "race/#", map[string]string{}, nodes...)
	testutil.Eventually(t, "the retained message count drops to zero",
		func() bool { return metric(t, nodes[0], "rocketmq_retained_messages") == 0 })
}

// A retained message reaches RocketMQ but the response is lost, so the node sends it again. The
// position of the first copy determines the message's order, both as a retained message and for
// live subscribers. Another message that is retained between the two sends therefore wins, and a
// client that subscribes between the sends receives that other message.
func TestRetainedSentTwice(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	cut := relay.New(t, c)
	o := nodeOptions(c, metaOn...)
	o.Namesrv, o.Timers, o.AllowErrors = cut.Namesrv, broker.NoFailover(), true
	relayed := broker.Start(t, o)
	other := node(t, c, metaOn...)
	pub, steady := mqtttest.ConnectAsync(t, relayed.TCP, "twice-pub", &mqtttest.Inbox{}, mqtttest.Persistent),
		mqtttest.ConnectAsync(t, other.TCP, "twice-steady", &mqtttest.Inbox{})
	seen := &mqtttest.Inbox{}
	testutil.Must(t, mqtttest.ConnectAsync(t, other.TCP, "twice-seen", seen).Subscribe(1, "twice/#"))
	// so that both nodes know where the topics are stored
	for _, by := range []*mqtttest.Async{steady, pub} {
		by.MustRetain(t, "twice/begin", "x", 1)
	}

	for i, between := range []bool{true, false} {
		topic, first := fmt.Sprint("twice/", i), fmt.Sprint("first ", i)
		resent := metric(t, relayed, "rocketmq_resends_total")
		cut.Mute()
		acked := pub.Retain(topic, first, 1)
		testutil.Eventually(t, "the first send is delivered", func() bool { return seen.Count(first) == 1 }, seen.State)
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
		if metric(t, relayed, "rocketmq_resends_total") == resent {
			t.Error("the message was not resent")
		}
		testutil.Eventually(t, want+" is the subscription's retained message", func() bool { return box.Latest()[topic] == want },
			box.State)
		expectRetained(t, want, topic, map[string]string{topic: want}, relayed, other)
		if (between && box.Count(first) != 0) || seen.Count(first) != 1 {
			t.Errorf("the replaced message was delivered again: %s; %s", box.State(), seen.State())
		}
	}
}

// A retained message is published on one node while a client subscribes on another. Whatever the
// timing, the client receives the message exactly once, either as a retained message or live.
func TestRetainedDuringSubscribe(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	here, there := node(t, c, metaOn...), node(t, c, metaOn...)
	broker.AwaitSettled(t, here, there)
	pub := mqtttest.ConnectAsync(t, here.TCP, "meanwhile-pub", &mqtttest.Inbox{})
	tries := testutil.Size(t, 100, 300)
	for i := range tries {
		topic, want := fmt.Sprint("meanwhile/", i%7), fmt.Sprint(i)
		box := &mqtttest.Inbox{}
		sub := mqtttest.ConnectAsync(t, there.TCP, fmt.Sprint("meanwhile-", i), box)
		acked := pub.Retain(topic, want, 1)
		testutil.Must(t, sub.Subscribe(1, topic))
		testutil.Must(t, mqtttest.Wait(acked, topic))
		testutil.Eventually(t, "number "+want+" arrives", func() bool { return box.Latest()[topic] == want }, box.State)
		if n := box.Count(want); n != 1 {
			t.Errorf("number %d arrived %d times", i, n)
		}
		sub.Disconnect()
	}
	t.Logf("%v of %d were late", metric(t, there, "rocketmq_retained_late_total"), tries)
}

// A retained message is the first message ever under its first-level topic, and is published right
// after SUBACK. On either node it is delivered once, as a live message.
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
		testutil.Eventually(t, "both messages arrive", func() bool { return box.Count(first) > 0 && box.Count("end "+first) == 1 },
			box.State)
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
		t.Errorf("of %d messages, %d arrived twice and %d with RETAIN", tries, twice, retained)
	}
}

// A session that disconnects right after SUBACK receives the retained messages when it resumes. A
// message that was retained in the meantime under a new first-level topic arrives once.
func TestRetainedWhileOfflineInNewTopic(t *testing.T) {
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
		// Order is guaranteed per QoS, so this marker arrives after the retained message.
		testutil.Must(t, pub.Publish(topic, "end", qos))
		testutil.Eventually(t, "all messages arrive", func() bool { return box.Count("end") == 1 && box.Count("before") >= 2 }, box.State)
		if n := box.Count(fresh); n != 1 || box.Packets(fresh)[0].Retain {
			t.Errorf("QoS %d: the message retained while offline arrived %d times: %s", qos, n, box.State())
		}
	}
}

// subscribeAndLeave creates an offline session with pending retained messages. Messages stay
// pending because the client's Receive Maximum is 1 and more than one message matches.
func subscribeAndLeave(t *testing.T, addr, id, filter string) {
	t.Helper()
	c := mqtttest.Connect(t, addr, &mqtt.Connect{Version: mqtt.V5, ClientID: []byte(id), SessionExpiry: 3600, ReceiveMaximum: 1})
	c.Subscribe(filter, 2)
	c.Disconnect()
}

// A message over the quota is delivered but not retained.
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
	testutil.Eventually(t, "the node has the three retained messages",
		func() bool { return box.Count("x") == 3 && metric(t, n, "rocketmq_retained_messages") >= 3 })
	pub.MustRetain(t, "quota-retained/more", "delivered only", 1)
	pub.MustRetain(t, "quota-retained/0", "", 1) // frees a slot immediately
	pub.MustRetain(t, "quota-retained/more", "retained", 1)
	testutil.Eventually(t, "both are delivered", func() bool { return box.Count("delivered only") == 1 && box.Count("retained") == 1 })
	late := &mqtttest.Inbox{}
	testutil.Must(t, mqtttest.ConnectAsync(t, n.TCP, "quota-late", late).Subscribe(1, "quota-retained/#"))
	testutil.Eventually(t, "three are retained", func() bool { return late.Count("x") == 2 && late.Count("retained") == 1 })
	if late.Count("delivered only") != 0 {
		t.Error("the message over the quota was retained")
	}
}

// A user that floods two nodes at once gets one share, although neither knows what the other has
// in flight.
func TestRetainedShareOnTwoNodes(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	var clients [2]*mqtttest.Async
	box := &mqtttest.Inbox{}
	for i := range clients {
		n := node(t, c, "enableMetaModule=true", "maxRetainedTopicNum=200",
			"username=app", "secretKey=secret", "allowAnonymous=true") // a second identity
		clients[i] = mqtttest.ConnectAsync(t, n.TCP, fmt.Sprint("greedy-", i), box)
	}
	var results []<-chan mqtttest.Result
	for i := range 400 {
		results = append(results, clients[i%2].Retain(fmt.Sprint("share-retained/", i), "x", 1))
	}
	for _, r := range results {
		testutil.Must(t, mqtttest.Wait(r, "a retained publish"))
	}

	// Retained messages arrive in the order of their filters.
	clients[0].MustRetain(t, "share-retained-end", "end", 1)
	testutil.Must(t, clients[0].Subscribe(1, "share-retained/#", "share-retained-end"))
	_, err := box.Await("end")
	testutil.Must(t, err)
	if got := box.Count("x"); got < 160 || got >= 190 {
		t.Errorf("%d of 200 messages are retained, want about 160", got)
	}
}
