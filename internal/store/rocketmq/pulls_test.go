package rocketmq

import (
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The in-memory network has no latency, so in these tests only a pause makes fake time pass.

// pullNode is a store whose clients hand off their sessions after handoffTime.
type pullNode struct {
	*testStore
	t *testing.T
}

const handoffTime = 3 * time.Millisecond

func startPullNodes(t *testing.T, n int) (*testkit.FakeCluster, []pullNode) {
	f := testkit.StartFakeCluster(t, 1, "t")
	var nodes []pullNode
	for range n {
		s := startStore(t, f, Options{Retained: &retain.Limits{}})
		s.Start(store.Events{OwnerChanged: func(client string) {
			time.AfterFunc(handoffTime, func() {
				s.Change(&store.Change{Kind: store.Detach, Client: client, Expiry: 60}, nil, 0)
			})
		}})
		nodes = append(nodes, pullNode{s, t})
	}
	time.Sleep(2500 * time.Millisecond) // The nodes have met, and are between two heartbeats.
	return f, nodes
}

func (n pullNode) connect(client string) {
	_, err := n.Connect(&store.Change{Kind: store.Connect, Client: client, Expiry: 60})
	testutil.Must(n.t, err)
}

func (n pullNode) await(write func(store.Completion)) {
	_, err := store.Await(write)
	testutil.Must(n.t, err)
	synctest.Wait()
}

func (n pullNode) subscribe(client string) {
	n.await(func(done store.Completion) {
		n.Change(&store.Change{Kind: store.Subscribe, Client: client, Subscription: store.Subscription{Filter: "t/a"}}, done, 0)
	})
}

func (n pullNode) retain(payload string) {
	n.await(func(done store.Completion) {
		n.Append(&store.Message{Topic: "t/a", Payload: []byte(payload), QoS: 1, Retain: true}, done, 0)
	})
}

// load writes one message to each system log per interval.
func (n pullNode) load(client string, messages int, interval time.Duration) {
	for i := range messages {
		time.Sleep(interval)
		n.subscribe(client)
		n.retain(strconv.Itoa(i))
	}
}

func wantDuration(t *testing.T, what string, want time.Duration, f func()) {
	t.Helper()
	began := time.Now()
	f()
	if took := time.Since(began); took != want {
		t.Errorf("%s took %v, want %v", what, took, want)
	}
}

// A message costs its writer a pull, and each other node adds about 50 pulls per second.
func TestPullsDoNotGrowWithNodesTimesRecords(t *testing.T) {
	for _, size := range []int{1, 3, 8} {
		testutil.Simulate(t, fmt.Sprint(size, " nodes"), func(t *testing.T) {
			const messages = 250
			f, nodes := startPullNodes(t, size)
			nodes[0].connect("busy")
			nodes[0].load("busy", 20, 0) // uses up the burst

			before := map[string]int{}
			for _, topic := range []string{"MQTT_SYS_SESSION", "MQTT_SYS_RETAINED"} {
				before[topic] = f.System.Pulls(topic)
			}
			nodes[0].load("busy", messages, time.Second/messages)

			for topic, earlier := range before {
				got, limit := f.System.Pulls(topic)-earlier, messages+size+60*(size-1)
				t.Logf("%s: %d pulls", topic, got)
				if got < messages || got > limit {
					t.Errorf("%d pulls of %s in a second, want %d to %d", got, topic, messages, limit)
				}
			}
		})
	}
}

// The previous owner does not expect a takeover, so it must not be pausing.
func TestNoPauseAtLowLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, nodes := startPullNodes(t, 3)
		wantDuration(t, "CONNECT", 0, func() { nodes[0].connect("c") })
		nodes[2].connect("busy")

		nodes[2].load("busy", 100, 25*time.Millisecond)
		nodes[2].load("busy", 8, 0)
		for i := 1; i <= 50; i++ {
			wantDuration(t, "a takeover", handoffTime, func() { nodes[i%2].connect("c") })
			synctest.Wait()
		}
	})
}

func TestWaitEndsPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, nodes := startPullNodes(t, 2)
		busy, idle := nodes[0], nodes[1]
		busy.connect("busy")
		underLoad := func(what string, want time.Duration, f func()) {
			t.Helper()
			busy.load("busy", 20, 0)
			wantDuration(t, what, want, f)
		}

		underLoad("CONNECT", 0, func() { idle.connect("c") })
		underLoad("storing a subscription", 0, func() { idle.subscribe("c") })
		underLoad("a retained publish", 0, func() { idle.retain("own") })
		underLoad("finding retained messages", 0, func() {
			found, _, err := idle.FindRetained("t/#", "", nil, 1<<20)
			if err != nil || len(found) != 1 || string(found[0].Payload) != "19" {
				t.Errorf("found %v with error %v, want the last value", found, err)
			}
		})

		busy.connect("moving")
		underLoad("a takeover", handoffTime, func() {
			time.AfterFunc(handoffTime/2, func() { // The load continues before the final record.
				progress := &store.Change{Kind: store.Progress, Client: "busy"}
				for range 3 {
					_, _ = store.Await(func(done store.Completion) { busy.Change(progress, done, 0) })
				}
			})
			idle.connect("moving")
		})
	})
}

func TestNoPauseWhileAnotherNodePublishesAWill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, nodes := startPullNodes(t, 2)
		busy, idle := nodes[0], nodes[1]
		busy.connect("busy")
		_, err := busy.Connect(&store.Change{Kind: store.Connect, Client: "c", Expiry: 60, Will: &store.Will{ID: 7, Topic: "t/a"}})
		testutil.Must(t, err)
		busy.await(func(done store.Completion) {
			busy.Change(&store.Change{Kind: store.Detach, Client: "c", Expiry: 60, WillAt: store.Immediately}, done, 0)
		})
		busy.await(func(done store.Completion) {
			busy.SessionLog().ClaimWill("c", 7, sessionlog.Claim{}, sessionlog.Claim{Since: 1}, done)
		})
		if wills, err := idle.EarlierWills("c"); err != nil || len(wills) != 1 || !wills[0].Busy {
			t.Fatalf("wills %v with error %v, want a claimed will", wills, err)
		}

		busy.load("busy", 20, 0)
		busy.await(func(done store.Completion) { busy.SessionLog().WillSent("c", 7, done) })
		if wills, err := idle.EarlierWills("c"); err != nil || len(wills) != 0 {
			t.Errorf("wills %v with error %v, want none", wills, err)
		}
	})
}
