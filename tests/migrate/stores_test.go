package migrate_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// start starts a broker, and returns the options of one node and the addresses of all.
type start func(t *testing.T) (broker.Options, []string)

func startStandalone(t *testing.T) (broker.Options, []string) {
	o := standalone(t)
	return o, []string{broker.Start(t, o).TCP}
}

// onStores runs f on the embedded store and, in the long tests, on RocketMQ.
func onStores(t *testing.T, f func(t *testing.T, start start)) {
	t.Parallel()
	t.Run("embedded", func(t *testing.T) { f(t, startStandalone) })
	if testutil.Long {
		t.Run("rocketmq", func(t *testing.T) { f(t, func(t *testing.T) (broker.Options, []string) { return startCluster(t, 2) }) })
	}
}

func subscribeAndLeave(t *testing.T, addr, id, filter string) {
	t.Helper()
	c := connect(t, addr, id, mqtttest.Persistent)
	c.Subscribe(filter, 1)
	c.Disconnect()
}

// TestOnlyImportedSessionsReceiveTheirMessages exports sessions that a broker has created itself,
// and imports them into a broker that has subscribers for the same topics.
func TestOnlyImportedSessionsReceiveTheirMessages(t *testing.T) {
	onStores(t, func(t *testing.T, start start) {
		f := newFleet(8, 20)
		from, old := start(t)
		f.populate(t, old[0])
		ids := f.leaveUnfinished(t, old[0])
		publisher(t, old[0]).PublishRetained("$thing/"+f.first, "dollar", 1)
		file := export(t, from)

		to, addrs := standalone(t), []string(nil)
		// a test has only one cluster, so it is either the source or the target
		if from.Cluster == nil && testutil.Long {
			to, addrs = startCluster(t, 2)
		} else {
			addrs = []string{broker.Start(t, to).TCP}
		}
		subscribeAndLeave(t, addrs[0], "stored", f.first+"/#")
		live := connect(t, addrs[0], "live")
		live.Subscribe(f.first+"/#", 1)
		if codes := live.TrySubscribe(1, "$mqtt-import/#"); codes[0] != mqtt.TopicFilterInvalid {
			t.Fatalf("subscribing to the carriers: %v", codes)
		}
		importAll(t, to, file)
		pub := publisher(t, addrs[0])
		finish(live, pub, f.first+"/end")
		stored := resume(t, addrs[0], "stored")
		stored.ReceiveMessage(f.first+"/end", "new", 1)
		finish(stored, pub, f.first+"/end")
		f.verifyUnfinished(t, ids, fromRunning, addrs...)
		f.verify(t, addrs...)

		// An imported retained message can be resent like any other.
		c := connect(t, addrs[0], "late", mqtttest.Persistent)
		c.Subscribe("$thing/"+f.first, 1)
		c.ExpectMessage("$thing/"+f.first, "dollar", 1)
		c.Disconnect()
		if p := resume(t, addrs[0], "late").ReceiveMessage("$thing/"+f.first, "dollar", 1); !p.Retain {
			t.Fatal("the retained message was resent without RETAIN")
		}
	})
}

func TestSharedBacklog(t *testing.T) {
	onStores(t, func(t *testing.T, start start) {
		name := newFleet(0, 0).first + "/jobs"
		from, old := startStandalone(t)
		subscribeAndLeave(t, old[0], "idle", "$share/workers/"+name)
		w := connect(t, old[0], "worker", mqtttest.Persistent)
		w.Subscribe("$share/workers/"+name, 1)
		pub := publisher(t, old[0])
		pub.Publish(name, "done", 1)
		w.ReceiveMessage(name, "done", 1)
		w.Disconnect()
		var want []string
		for i := range 40 {
			want = append(want, fmt.Sprint(i))
			pub.Publish(name, want[i], 1)
		}
		var file string
		testutil.Eventually(t, "the group's progress is stored", func() bool {
			file = export(t, from)
			return run(t, from, "import", "--dry-run", file).Pending == 40
		})
		to, addrs := start(t)
		importAll(t, to, file)
		publisher(t, addrs[0]).Publish(name, "40", 1)
		want = append(want, "40")
		back, backAddrs := startStandalone(t)
		importAll(t, back, export(t, to))

		for _, addr := range []string{addrs[0], backAddrs[0]} {
			w = resume(t, addr, "worker")
			var got []string
			for range want {
				got = append(got, string(w.Receive().Payload))
			}
			if !slices.Equal(got, want) {
				t.Fatalf("received %v", got)
			}
			finish(w, publisher(t, addr), name)
		}
	})
}

// TestLongBacklog checks a backlog that exceeds the number of packet IDs in the long tests. The
// client disconnects in the middle of it, and newer messages have to wait for it.
func TestLongBacklog(t *testing.T) {
	onStores(t, func(t *testing.T, start start) {
		name, n := newFleet(0, 0).first+"/log", testutil.Size(t, 600, 70_000)
		to, addrs := start(t)
		importAll(t, to, writeBacklogs(t, name, 1, n))
		pub := publisher(t, addrs[0])
		pub.Publish(name, fmt.Sprint(n), 1)
		next := 0
		for i, until := range []int{n / 3, n / 2, n + 1} {
			c := resume(t, addrs[i%len(addrs)], "reader-0", func(p *mqtt.Connect) { p.ReceiveMaximum = 100 })
			for ; next < until; next++ {
				c.ReceiveMessage(name, fmt.Sprint(next), 1)
			}
			if next > n {
				finish(c, pub, name)
			} else {
				c.Disconnect()
			}
		}
	})
}

// TestQoS2BacklogSurvivesAKill kills the broker while a client is in the middle of an imported
// backlog.
func TestQoS2BacklogSurvivesAKill(t *testing.T) {
	t.Parallel()
	const n = 60
	to := standalone(t)
	importAll(t, to, writeExport(t, func(w *fileWriter) {
		addSession(w, exportfile.Session{Client: "reader"}, "a", 0, nil)
		for i := range n {
			_ = w.WritePending(exportfile.Pending{QoS: 2}, i, func() (exportfile.Content, error) {
				return exportfile.Content{Topic: "a", Payload: []byte(number(i))}, nil
			})
		}
	}))
	b, next := broker.Start(t, to), 0
	for _, until := range []int{n / 3, n} {
		c := resume(t, b.TCP, "reader", func(p *mqtt.Connect) { p.ReceiveMaximum = 10 })
		for next < until {
			switch p := c.Next().(type) {
			case *mqtt.Ack: // a PUBREL whose PUBCOMP was lost in the kill
				c.SendAck(mqtt.PUBCOMP, p.PacketID)
			case *mqtt.Publish:
				if string(p.Payload) != number(next) {
					t.Fatalf("received message %s, want %d", p.Payload, next)
				}
				c.Acknowledge(p)
				next++
			}
		}
		if next == n {
			finish(c, publisher(t, b.TCP), "a")
			break
		}
		b.Kill()
		b.Start()
	}
}

// widenAndLeave leaves the session "site" with three messages from a filter that it has replaced.
// Only the first one is in flight.
func widenAndLeave(t *testing.T, addr, first string) {
	t.Helper()
	c := connect(t, addr, "site", mqtttest.Persistent, func(p *mqtt.Connect) { p.ReceiveMaximum = 1 })
	c.Subscribe(first+"/+", 1)
	pub := publisher(t, addr)
	for i := range 3 {
		pub.Publish(first+"/1", number(i), 1)
	}
	pub.Publish(first+"/1/2", "only the new filter matches this", 1)
	c.ExpectMessage(first+"/1", number(0), 1)
	c.Subscribe(first+"/#", 1)
	c.Unsubscribe(first + "/+")
	c.Disconnect()
}

func TestInheritedBacklogMovesWithItsSession(t *testing.T) {
	onStores(t, func(t *testing.T, start start) {
		from, addrs := start(t)
		first, to := newFleet(0, 0).first, standalone(t)
		widenAndLeave(t, addrs[len(addrs)-1], first)
		importAll(t, to, export(t, from))
		for _, addr := range []string{addrs[0], broker.Start(t, to).TCP} {
			c := resume(t, addr, "site")
			for i := range 3 {
				c.ReceiveMessage(first+"/1", number(i), 1)
			}
			finish(c, publisher(t, addr), first+"/1")
		}
	})
}
