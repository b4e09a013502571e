//go:build long

package cluster

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// delayedLoad publishes delayed messages, and checks what a persistent subscriber receives.
type delayedLoad struct {
	t                *testing.T
	name             string
	publishers, each int
	inbox            mqtttest.Inbox
	earliest         time.Time // no message is due before this time
}

func newDelayedLoad(t *testing.T, publishers, each int) *delayedLoad {
	return &delayedLoad{t: t, name: "delayed" + strconv.FormatInt(time.Now().UnixNano(), 36), publishers: publishers, each: each}
}

// publish subscribes at addr, and publishes all messages there with the given delay.
func (l *delayedLoad) publish(addr string, seconds int) {
	sub := mqtttest.ConnectAsync(l.t, addr, l.name, &l.inbox, mqtttest.Persistent)
	testutil.Must(l.t, sub.SubscribeRetrying(2, l.name+"/#"))
	sub.Disconnect()
	l.earliest = time.Now().Add(time.Duration(seconds) * time.Second)
	for p := range l.publishers {
		c := mqtttest.ConnectAsync(l.t, addr, fmt.Sprint(l.name, p), &mqtttest.Inbox{}, mqtttest.Persistent)
		var results []<-chan mqtttest.Result
		for i := range l.each {
			name := fmt.Appendf(nil, "$delayed/%d/%s/%d", seconds, l.name, p)
			results = append(results, c.Send(&mqtt.Publish{Topic: name, Payload: []byte(strconv.Itoa(i)), QoS: byte(1 + p%2)}))
		}
		for _, r := range results {
			testutil.Must(l.t, mqtttest.Wait(r, "a delayed message"))
		}
		c.Disconnect()
	}
}

// awaitFirst waits until a node has published a message.
func (l *delayedLoad) awaitFirst(addr string) {
	var inbox mqtttest.Inbox
	c := mqtttest.ConnectAsync(l.t, addr, l.name+"-first", &inbox)
	testutil.Must(l.t, c.SubscribeRetrying(0, l.name+"/#"))
	testutil.Eventually(l.t, "a message is published", func() bool { return inbox.Len() > 0 })
	if time.Now().Before(l.earliest) {
		l.t.Error("a message was published early")
	}
	c.Close()
}

// check expects every message once, in the order of its publisher.
func (l *delayedLoad) check(addr string) {
	c := mqtttest.ResumeAsync(l.t, addr, l.name, &l.inbox)
	defer c.Close()
	testutil.Eventually(l.t, "all messages arrive", func() bool { return l.inbox.Len() >= l.publishers*l.each }, l.inbox.State)
	next := map[string]int{}
	for _, d := range l.inbox.Deliveries() {
		if d.Payload != strconv.Itoa(next[d.Topic]) {
			l.t.Fatalf("received %s on %s, want %d", d.Payload, d.Topic, next[d.Topic])
		}
		next[d.Topic]++
	}
}

// The node is killed while messages are pending, and again while it is publishing them.
func TestDelayedSurviveAKill(t *testing.T) {
	node := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: []string{"delayedPublish=true"}})
	l := newDelayedLoad(t, 20, 500)
	l.publish(node.TCP, 5)
	node.Kill()
	node.Start()
	l.awaitFirst(node.TCP)
	node.Kill()
	node.Start()
	l.check(node.TCP)
}

// The node that accepted the messages is lost while they are pending, and another one while it is
// publishing them. The last node starts after the messages were stored.
func TestDelayedSurviveTheirNode(t *testing.T) {
	o := nodeOptions(rocketmqtest.Shared(t), broker.Failover(), "delayedPublish=true")
	nodes := startNodes(t, 2, o)
	l := newDelayedLoad(t, 20, 50)
	l.publish(nodes[0].TCP, 10)
	nodes[0].Kill()
	last := startNodes(t, 1, o)[0]
	l.awaitFirst(last.TCP)
	nodes[1].Kill()
	l.check(last.TCP)
}

// A node of the previous release, without delayedPublish, delivers delayed messages once they are
// published.
func TestDelayedBesideAnOldNode(t *testing.T) {
	rocketmq := rocketmqtest.Start(t, rocketmqtest.Options{})
	o := nodeOptions(nil, nil, "enableMetaModule=true")
	o.Namesrv, o.Program, o.NoRace = rocketmq.Namesrv(), broker.Released(t, "f08bad05"), true
	old := broker.Start(t, o)
	o.Program, o.Set = "", append(o.Set, "delayedPublish=true")
	current := broker.Start(t, o)
	l := newDelayedLoad(t, 20, 10)
	l.publish(current.TCP, 10)
	current.Stop()
	current.Start()
	l.awaitFirst(old.TCP)
	l.check(old.TCP)
}
