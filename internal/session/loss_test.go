package session

import (
	"fmt"
	"math"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// withoutSweep is a store whose sessions are never swept.
type withoutSweep struct{ store.Store }

// Expired implements store.Store.
func (withoutSweep) Expired(time.Time, int) ([]string, error) { return nil, nil }

func neverSweeping() func(*broker) {
	return wrapping(func(s store.Store) store.Store { return withoutSweep{s} })
}

// expire lets the sessions of keep expire, and waits for several sweeps.
func (b *broker) expire() {
	b.clock.move(2 * time.Hour)
	time.Sleep(quiet)
	testutil.Settle(b.t)
}

// appendMany stores n QoS 1 messages.
func (b *broker) appendMany(name string, n int) {
	b.t.Helper()
	var writes store.WriteGroup
	for range n {
		b.store.Append(&store.Message{Topic: name, Payload: []byte("x"), QoS: 1}, writes.Add(), 0)
	}
	testutil.Must(b.t, writes.Wait())
}

func (b *broker) wantLost(why drop.Reason, want int64) {
	b.t.Helper()
	ledger := &b.m.stats.Dropped
	if got, all := ledger.Count(why), ledger.Count(drop.SessionExpired)+ledger.Count(drop.SessionReplaced); got != want || all != want {
		b.t.Errorf("%d of %d messages were lost because %v, want %d", got, all, why, want)
	}
}

func TestEndOfBacklogIsReportedOnce(t *testing.T) {
	returns := func(user string, options ...func(*mqtt.Connect)) func(*broker) {
		return func(b *broker) { b.connect(mqtt.V5, "dev", append(options, as(user))...) }
	}
	for _, c := range []struct {
		name             string
		expires, unswept bool
		then             func(*broker)
		why              drop.Reason
		want             int64
	}{
		{"sweep", true, false, returns("ann", keep), drop.SessionExpired, 3},
		{"return before the sweep", true, true, returns("ann", keep), drop.SessionExpired, 3},
		{"clean start before the sweep", true, true, returns("ann"), drop.SessionExpired, 3},
		{"another user before the sweep", true, true, returns("bob", keep), drop.SessionExpired, 3},
		{"import before the sweep", true, true, func(b *broker) { b.m.Reserve("dev")() }, drop.SessionExpired, 3},
		{"another user", false, false, returns("bob", keep), drop.SessionReplaced, 3},
		{"own clean start", false, false, returns("ann"), drop.SessionExpired, 0},
		{"return in time", false, false, returns("ann", keep), drop.SessionExpired, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log := &testutil.LogBuffer{}
				options := []func(*broker){logTo(log)}
				if c.unswept {
					options = append(options, neverSweeping())
				}
				b := newBroker(t, options...)
				b.sleep("idle", "nothing/#", 1)
				pub, _ := b.connect(mqtt.V5, "pub")
				dev, _ := b.connect(mqtt.V5, "dev", keep, as("ann"))
				dev.edit(pub, "+t/+ 0live t/acknowledged")
				dev.drain("t/acknowledged")
				dev.edit(pub, "t/inflight")
				dev.gone()
				dev.edit(pub, "t/a live other t/a")
				b.appendToLog(&store.Message{Topic: "t/stale", QoS: 1, Expires: b.m.now() + 1})
				b.clock.move(time.Second)
				if c.expires {
					b.expire()
				}

				c.then(b)
				time.Sleep(quiet)
				b.wantLost(c.why, c.want)
				if lines := strings.Count(log.String(), ReportBacklogLost); int64(lines) != min(c.want, 1) {
					t.Errorf("%d lines report a loss:\n%s", lines, log)
				}
				if _, _, found := b.m.stats.Dropped.Last("dev", "t/a"); found != (c.want > 0) {
					t.Errorf("the ledger has the topic: %v", found)
				}
			})
		})
	}
}

func TestSessionExpiresDuringConnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, wrap := hooked()
		b := newBroker(t, wrap, neverSweeping())
		b.sleep("dev", "t", 1)
		b.appendMany("t", 2)
		b.clock.move(time.Hour - time.Second)
		h.mu.Lock()
		h.before = append(h.before, func(c *store.Change) {
			if c.Kind == store.Connect {
				b.clock.move(time.Second)
			}
		})
		h.mu.Unlock()

		b.connect(mqtt.V5, "dev", keep)
		b.wantLost(drop.SessionExpired, 2)
	})
}

// A removal that the store refuses is repeated, and only the one that succeeds counts.
func TestRefusedRemovalLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, wrap := hooked()
		var recovered atomic.Bool
		h.refuse = func(c *store.Change) error {
			if c.Kind == store.Remove && !recovered.Load() {
				return store.ErrUnavailable
			}
			return nil
		}
		b := newBroker(t, wrap)
		b.sleep("dev", "t", 1)
		b.appendMany("t", 2)
		b.expire()
		b.wantLost(drop.SessionExpired, 0)

		recovered.Store(true)
		b.expire()
		b.wantLost(drop.SessionExpired, 2)
	})
}

func TestIncompleteCountSaysSo(t *testing.T) {
	for want, c := range map[string]struct {
		messages int
		err      error
	}{"level=WARN.*atLeast=10000 ": {maxCountedMessages + 1, nil}, "level=INFO.*atLeast=0 ": {1, store.ErrUnavailable}} {
		synctest.Test(t, func(t *testing.T) {
			log := &testutil.LogBuffer{}
			b := newBroker(t, logTo(log), interceptReads(func(*store.Query) error { return c.err }))
			b.sleep("dev", "t", 1)
			b.appendMany("t", c.messages)
			b.expire()
			if !regexp.MustCompile(want).MatchString(log.String()) || b.m.ExpiredSessions() != 1 {
				t.Errorf("%d sessions have expired, and the log lacks %q:\n%s", b.m.ExpiredSessions(), want, log)
			}
		})
	}
}

func TestGroupLosesItsBacklogWithItsLastMember(t *testing.T) {
	const group = "$share/g/jobs"
	for _, ordered := range [][]string{nil, {"g"}} {
		synctest.Test(t, func(t *testing.T) {
			b := newBroker(t, func(b *broker) { b.ordered = ordered })
			first, _ := b.connect(mqtt.V5, "first", keep)
			first.subscribe(group, 1)
			b.appendMany("jobs", 2)
			first.ack(mqtt.PUBACK, first.wantPublish("jobs", "x", 1).PacketID)
			first.wantPublish("jobs", "x", 1)
			first.gone()
			b.appendMany("jobs", 2)

			// A connected member keeps the group, even without a stored session.
			guest, _ := b.connect(mqtt.V5, "guest")
			guest.subscribe(group, 1)
			b.expire()
			b.wantLost(drop.SessionExpired, 0)

			for i := range 40 {
				b.sleep(fmt.Sprint("worker", i), group, 1)
			}
			guest.gone()
			b.expire()
			b.wantLost(drop.SessionExpired, 3)
			if _, _, found := b.m.stats.Dropped.Last(group, "jobs"); !found || b.m.ExpiredSessions() != 41 {
				t.Errorf("%d sessions have expired; the ledger names the group: %v", b.m.ExpiredSessions(), found)
			}
		})
	}
}

func (c *cluster) wantExpiredBacklog(want int64) {
	c.t.Helper()
	var got int64
	for _, p := range c.nodes {
		got += p.m.stats.Dropped.Count(drop.SessionExpired)
	}
	if got != want {
		c.t.Errorf("the nodes have counted %d messages, want %d", got, want)
	}
}

func (p *process) sleepFor(seconds uint32, id, filter string) {
	cl, _ := p.connect(mqtt.V5, id, keep, func(c *mqtt.Connect) { c.SessionExpiry = seconds })
	cl.subscribe(filter, 1)
	cl.gone()
}

func (p *process) publishOnce(name string) {
	if _, fault := p.m.Publish(&store.Message{Topic: name, QoS: 1}); fault != nil {
		p.t.Fatal(fault)
	}
}

func TestNodesCountALostGroupOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newCluster(t, 3)
		for i := range 9 {
			all.nodes[i%3].sleepFor(2, fmt.Sprint("worker", i), "$share/g/jobs")
		}
		time.Sleep(time.Second)
		all.nodes[0].publishOnce("jobs")
		all.nodes[1].publishOnce("jobs")

		time.Sleep(2 * time.Second)
		all.wantExpiredBacklog(2)
	})
}

// The client returns to a node that has not read yet that another node has swept the session.
func TestLaggingNodeDoesNotCountABacklogAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newCluster(t, 2)
		current, lagging := all.nodes[0], all.nodes[1]
		current.sleepFor(1, "dev", "t")
		current.publishOnce("t")
		time.Sleep(time.Second / 2)
		lagging.setPaused(true)
		time.Sleep(time.Second/2 + quiet)
		current.m.removeIfExpired("dev", math.MaxInt64, sweepLimits(1))

		time.AfterFunc(quiet, func() { lagging.setPaused(false) })
		lagging.connect(mqtt.V5, "dev", keep)
		all.wantExpiredBacklog(1)
	})
}

// sweptFleet returns a broker whose offline devices subscribe to all commands, may read only their
// own, and have one pending. Each is followed by the given number of messages for other devices.
func sweptFleet(t testing.TB, devices, foreign int, options ...func(*broker)) *broker {
	b := newBroker(t, append(options, neverSweeping(), knownUsers, ruled(rulesOf(t, "pattern read cmd/%c")))...)
	for i := range devices {
		b.sleep(fmt.Sprint(i), "cmd/#", 1)
	}
	for i := range devices {
		b.appendMany(fmt.Sprint("cmd/", i), 1)
		b.appendMany("cmd/other", foreign)
	}
	return b
}

// countedMatches is a store that counts the messages whose topics its reads look at.
type countedMatches struct {
	store.Store
	examined *atomic.Int64
}

// Read implements store.Store.
func (s countedMatches) Read(from store.Position, q *store.Query, maxBytes int) ([]store.Record, int64, int64, error) {
	match := func(name string) bool { s.examined.Add(1); return q.Match(name) }
	return s.Store.Read(from, &store.Query{Filters: q.Filters, Match: match}, maxBytes)
}

func TestLostBacklogCostsNothingForOtherTraffic(t *testing.T) {
	const devices, unindexed = 5, 512 // the index follows the log in steps
	for _, foreign := range []int{1000, 10_000} {
		synctest.Test(t, func(t *testing.T) {
			useOneQueue(t)
			var examined atomic.Int64
			b := sweptFleet(t, devices, foreign, wrapping(func(s store.Store) store.Store { return countedMatches{s, &examined} }))
			testutil.Settle(t)
			for i := range devices {
				b.m.removeIfExpired(fmt.Sprint(i), math.MaxInt64, sweepLimits(1))
			}

			b.wantLost(drop.SessionExpired, devices)
			t.Logf("%d other messages: %d examined", devices*foreign, examined.Load())
			if examined.Load() > devices*(1+unindexed) {
				t.Error("the counts have read the messages of other clients")
			}
		})
	}
}

// The sessions of a large sweep share its budget.
func TestSweepOfLargeBacklogsIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const sessions = 2 * maxFullCounts
		b := newBroker(t)
		for i := range sessions {
			b.sleep(fmt.Sprint(i), "all", 1)
		}
		b.appendMany("all", maxCountedMessages)
		b.expire()
		b.wantLost(drop.SessionExpired, maxFullCounts*maxCountedMessages)
	})
}

// BenchmarkCountBacklog measures what the count adds to the removal of one expired session.
func BenchmarkCountBacklog(b *testing.B) {
	const devices = 100
	for _, foreign := range []int{500, 5000} {
		b.Run(fmt.Sprint("other=", devices*foreign), func(b *testing.B) {
			fleet := sweptFleet(b, devices, foreign, onRealClock)
			s := fleet.stored("0")
			for b.Loop() {
				if lost := fleet.m.countBacklog(s, sweepLimits(1)); lost.messages != 1 {
					b.Fatalf("%+v", lost)
				}
			}
		})
	}

	b.Run("largest", func(b *testing.B) {
		fleet := sweptFleet(b, 1, 0, onRealClock)
		fleet.appendMany("cmd/0", 2*maxCountedMessages)
		s := fleet.stored("0")
		for b.Loop() {
			fleet.m.countBacklog(s, sweepLimits(1))
		}
	})
}

// The default limit is 30 days, and retention keeps a backlog for that long. A session that was
// stored under a lower limit keeps it until its client has connected again.
func TestDefaultExpiryKeepsABacklogForAMonth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		b := newBroker(t, func(b *broker) { b.retains, b.limits.SessionExpiry = true, 7*day })
		visit := func(id string) {
			cl, _ := b.connect(mqtt.V311, id, keep)
			cl.subscribe("t", 1)
			cl.gone()
		}
		visit("absent")
		visit("renewed")
		b.limits.SessionExpiry = 0
		b.restart()
		visit("renewed")
		b.appendMany("t", 1)

		for range 29 {
			b.clock.move(day)
			b.appendMany("other", 1)
			time.Sleep(2 * tickInterval)
		}
		b.wantLost(drop.SessionExpired, 1)
		cl, _ := b.connect(mqtt.V311, "renewed", keep)
		cl.wantPublish("t", "x", 1)
		cl.gone()

		b.clock.move(30 * day)
		time.Sleep(quiet)
		b.wantLost(drop.SessionExpired, 2)
	})
}
