//go:build !race || bulk

package retire_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retire"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The logs move from b to c, to a, and to a new broker with the name b.
func TestRepeatedRetirements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b")
		n, other, stopped := w.start(), w.start(), w.start()
		w.fill(n, "old")
		w.requireCalm(stopped)
		testutil.Must(t, stopped.Close())
		for name := range w.retained { // The successor stays empty, and must not revive them.
			testutil.Must(t, w.retain(n, name, ""))
		}
		w.Add("c")
		w.retire(n, "b", "c")
		w.requireCalm(w.start(stopped.sameDir))
		w.fill(other, "on-c")
		w.retire(other, "c", "a")
		pass(5 * time.Second)
		fresh := w.start()
		for _, reader := range []*node{n, fresh} {
			_, _, missed, err := reader.Read(onB(0), everything(), 1<<20)
			if missed != 0 || err != nil || slices.Contains(reader.Queues("#"), onB(0).Queue) {
				t.Errorf("a position on the stopped broker: missed %d, %v", missed, err)
			}
		}
		w.requireCalm(n, other, fresh)
		w.Add("b")
		w.retire(fresh, "a", "b")
		w.fill(n, "on-b")
		w.requireCalm(w.start())
	})
}

func onB(offset int64) store.Position {
	return store.Position{Queue: cluster.QueueName{Topic: "t", Broker: "b"}.Key(), Offset: offset}
}

func everything() *store.Query {
	return &store.Query{Filters: []string{"#"}, Match: func(string) bool { return true }}
}

func TestWaitersAreNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "b")
		n, other := w.start(), w.start()
		for _, client := range []string{"asleep", "idle", "qos0", "expired"} {
			testutil.Must(t, other.subscribe(client, "t/"+client))
		}
		testutil.Must(t, other.subscribe("unacknowledged", "t/idle", store.Inflight{PacketID: 1, QoS: 1, At: onB(0)}))
		report := func(members int) {
			done := store.NewWaiter()
			other.Report(&store.ShareReport{Filter: "$share/g/t/#", Members: members, Start: []store.Position{onB(0)}}, done, 0)
			testutil.Must(t, done.Wait())
		}
		report(1)
		for _, m := range []store.Message{
			{Topic: "t/asleep", QoS: 1}, {Topic: "t/qos0"}, {Topic: "t/expired", QoS: 1, Expires: time.Now().UnixMilli() + 1000},
		} {
			m.Payload = []byte("x")
			testutil.Must(t, n.publish(m))
		}
		for client, key := range map[string]string{"publisher": keyOf(w.Broker("b"), "t/asleep"), "never-stored": "k"} {
			intent := store.Intent{PacketID: 1, Key: key, At: onB(0), Since: time.Now().UnixMilli()}
			testutil.Must(t, other.subscribe(client, "t/idle"))
			testutil.Must(t, other.change(store.Change{Kind: store.Receive, Client: client, Intent: intent}))
		}
		other.Start(store.Events{Readers: func() []store.Reader {
			return []store.Reader{{Client: "clean", Filters: []string{"t/+"}, From: onB(0)}}
		}})
		w.Add("c")
		w.reach(n, "b", "c", retire.Writable)
		w.SetDrained("b", true)
		want := func(names ...string) {
			t.Helper()
			w.eventually(func() error {
				got := w.reach(n, "b", "", retire.Waiting).Waiters
				if !slices.EqualFunc(got, names, func(w retire.Waiter, name string) bool { return w.Name == name }) {
					return fmt.Errorf("waiters: %+v, want %q", got, names)
				}
				return nil
			})
		}
		want("$share/g/t/#", "asleep", "publisher", "unacknowledged")
		for _, client := range []string{"asleep", "publisher", "unacknowledged"} {
			testutil.Must(t, other.subscribe(client, "t/#"))
		}
		report(0)
		want("clean")
		other.Start(store.Events{})
		w.reach(n, "b", "", retire.Safe)

		// An application with an old route still writes, and then the operator reconsiders.
		_, err := remotingtest.SendSync(n.opts.Client.Send, w.Broker("b").Server.Addr(),
			&remoting.SendRequest{Topic: "t", Body: []byte("x")})
		testutil.Must(t, err)
		w.reach(n, "b", "", retire.Settling)
		w.SetDrained("b", false)
		pass(3 * time.Second)
		w.Remove("b")
		if _, _, _, err := w.start().Read(onB(0), everything(), 1<<20); !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("the outage of a broker that had returned to service: %v", err)
		}
	})
}

func TestRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b")
		n, plain := w.start(), w.start(withoutRetained)
		w.SetDrained("b", true)
		pass(2 * time.Second)
		if p := n.opts.Problems.Public(); len(p) != 1 || p[0].Name != "RocketMQBrokerDrained" || n.log.Count("a drained broker") != 1 {
			t.Errorf("problems: %+v", p)
		}
		refused := func(n *node, from, to, want string) {
			t.Helper()
			if _, err := n.Retire(t.Context(), retire.Request{Broker: from, To: to}); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s to %q: %v, want %q", from, to, err, want)
			}
		}
		deny := func(matches func(*remotingtest.Request) bool) {
			w.On(func(_ *broker, r *remotingtest.Request) bool {
				if hasTag(r, "MQTT_SYS_SEAL") {
					t.Error("a refused command has sealed a queue")
				}
				if matches(r) {
					r.Reply(16, "no permission", nil, nil)
				}
				return matches(r)
			})
		}
		deny(func(r *remotingtest.Request) bool { return r.Code == testkit.CodeCreateTopic })
		refused(n, "x", "a", "no such broker")
		refused(n, "b", "x", "no such broker")
		refused(n, "b", "", "--to")
		refused(n, "b", "b", "another target")
		refused(n, "a", "b", "read-only")
		refused(plain, "b", "a", "enableMetaModule")
		refused(n, "b", "a", "-t MQTT_SYS_RETAINED_MOVED_1 -r 3 -w 3")
		deny(func(r *remotingtest.Request) bool {
			return r.Code == testkit.CodePull && strings.Contains(r.Fields["topic"], "MOVED")
		})
		refused(n, "b", "a", "read topic MQTT_SYS_SESSION_MOVED_1")
		deny(func(r *remotingtest.Request) bool { return hasTag(r, "ANSWER") })
		refused(n, "b", "a", "did not answer")
		w.On(nil)
		w.fill(n, "c")
		w.reach(n, "b", "a", retire.Safe)
		w.requireCalm(n)
		testutil.Must(t, plain.subscribe("c0", "t/idle"))
	})
}

// A retained record is stored after the seal, and its writer learns of that only afterward. The
// broker is the only one, so its notes have to be copied as well.
func TestRecordAfterSealIsWrittenAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "b")
		bans, openErr := ban.Open("", time.Now)
		testutil.Must(t, openErr)
		const note = `{"kind":"client","value":"c","version":1}` + "\n"
		bans.Merge("b", []byte(note), time.Now().UnixMilli())
		n := w.start(func(o *rocketmq.Options) { o.Bans = bans })
		w.Add("c")
		sealed, acked := make(chan struct{}), make(chan error, 1)
		w.On(func(b *broker, r *remotingtest.Request) bool {
			if r.Fields["b"] != "MQTT_SYS_RETAINED" || hasTag(r, "MQTT_SYS_SEAL") {
				return false
			}
			go func() {
				testutil.Hold(t, sealed)
				b.Handle(r)
			}()
			return true
		})
		go func() { acked <- w.retain(n, "t/late", "kept") }()
		synctest.Wait()
		_, err := n.Retire(t.Context(), retire.Request{Broker: "b", To: "c"})
		close(sealed)
		testutil.Must(t, cmp.Or(err, <-acked))
		w.retire(n, "b", "c")
		w.requireCalm(n, w.start())
		w.awaitMessage("c", note)
		w.awaitMessage("c", "t")
	})
}

func TestReplacedBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b")
		n := w.start()
		replace := func(lost string, setting map[string]string) {
			w.fill(n, "before-"+lost)
			testutil.Must(t, cmp.Or(w.verify(n), n.Close()))
			w.Remove(lost)
			set := func(o *rocketmq.Options) { o.ReplacedBrokers = setting }
			n = w.start(n.sameDir, set)
			fresh := w.start(set)
			w.eventually(func() error { return cmp.Or(w.verify(n), w.verify(fresh)) })
			testutil.Must(t, fresh.Close())
		}
		replace("b", map[string]string{"b": "a"})
		w.Add("c")
		w.retire(n, "a", "c")
		w.Add("d")
		pass(10 * time.Second) // The registry is extended to it.
		replace("c", map[string]string{"b": "a", "c": "d"})
	})
}

// A broker is not safe to stop while it has the only copy of the users.
func TestUsersLeaveTheBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "b")
		start := func() (*node, *users.List) {
			list, err := users.Open(users.Options{})
			testutil.Must(t, err)
			n := w.start(func(o *rocketmq.Options) { o.Users = list })
			list.Join(n.Users())
			return n, list
		}
		n, list := start()
		_, err := list.Set(t.Context(), []users.Change{{Name: "pump"}})
		testutil.Must(t, err)
		refusedUntil := time.Now().Add(time.Minute)
		w.On(func(_ *broker, r *remotingtest.Request) bool {
			refused := r.Fields["b"] == "MQTT_SYS_USERS" && time.Now().Before(refusedUntil)
			if refused {
				r.Reply(16, "no permission", nil, nil)
			}
			return refused
		})
		w.Add("c")
		w.retire(n, "b", "c")
		n.crash()
		_, list = start()
		if list.Count() != 1 {
			t.Errorf("a new node has %d users", list.Count())
		}
	})
}

// The channel between the nodes neither holds up a retirement nor is interrupted by it.
func TestChannelOutlivesItsOnlyBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "b")
		n, other := w.start(), w.start()
		var sent, received atomic.Int64
		n.Channel().Listen(func([]byte) bool { return true })
		other.Channel().Listen(func([]byte) bool { return received.Add(1) > 0 })
		go func() {
			for syncutil.Sleep(t.Context(), time.Second) {
				sent.Add(1)
				_ = n.Channel().Send(t.Context(), []byte("frame"))
			}
		}()

		w.Add("c")
		pass(15 * time.Second)
		w.retire(n, "b", "c")
		pass(15 * time.Second)
		synctest.Wait()
		if sent.Load() != received.Load() {
			t.Errorf("%d of %d frames arrived", received.Load(), sent.Load())
		}
	})
}
