package sessions_test

import (
	"encoding/binary"
	"fmt"
	"math"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// agingFleet is a cluster whose session log has one queue. Only one node runs at a time, so the
// broker can count what that node reads.
type agingFleet struct {
	*testkit.ElasticCluster
	t       *testing.T
	devices int
	dir     string // of the node that serves the devices

	served  atomic.Int64 // records in responses to pulls, including any that the node discards
	pulls   atomic.Int64
	failing atomic.Int64 // the number of the pull that the broker refuses
}

func newAgingFleet(t *testing.T, devices int) *agingFleet {
	f := &agingFleet{ElasticCluster: testkit.StartElasticCluster(t, "a"), t: t, devices: devices, dir: t.TempDir()}
	f.On(func(b *testkit.ElasticBroker, r *remotingtest.Request) bool {
		if r.Code == testkit.CodeSend { // without latency, the scheduler would decide the batches
			time.Sleep(time.Millisecond)
		}
		return f.countPull(b, r)
	})
	return f
}

func (f *agingFleet) countPull(b *testkit.ElasticBroker, r *remotingtest.Request) (handled bool) {
	const topic, stockPullLimit = "MQTT_SYS_SESSION", 32
	if r.Code != testkit.CodePull || r.Fields["topic"] != topic {
		return false
	}
	if f.pulls.Add(1) == f.failing.Load() {
		r.Reply(1, "system error", nil, nil)
		return true
	}

	from, _ := strconv.Atoi(r.Fields["queueOffset"])
	limit, _ := strconv.Atoi(r.Fields["maxMsgNums"])
	limit = min(limit, stockPullLimit)
	r.Fields["maxMsgNums"] = strconv.Itoa(limit)
	b.Mu.Lock()
	defer b.Mu.Unlock()
	log := b.Log[topic+"/0"]
	for i := from; i < min(from+limit, len(log)); i++ {
		for body := log[i].Raw.Body; len(body) > 0; f.served.Add(1) {
			size, n := binary.Uvarint(body)
			body = body[n:][size:]
		}
	}
	return false
}

// run starts a node on dir, passes it to use, and stops it.
func (f *agingFleet) run(dir string, use func(*rocketmq.Store)) {
	client, err := remoting.New(remoting.Options{Namesrv: []string{f.NameServer.Addr()}, Dial: f.Net.NewHost().Dial})
	testutil.Must(f.t, err)
	defer client.Close()
	o := rocketmq.Options{Client: client, Logger: testkit.Logger(), Dir: dir, TopicQueues: 1}
	o.Memory.SessionView = 8 << 20
	s, err := rocketmq.Open(o)
	testutil.Must(f.t, err)
	defer func() { testutil.Must(f.t, s.Close()) }()
	synctest.Wait()
	use(s)
}

func (f *agingFleet) change(s *rocketmq.Store, c *store.Change) {
	done := testkit.NewResults(f.t)
	s.Change(c, done, 0)
	done.WaitAppended(1)
}

// update connects all devices, and records the progress of each several times. A message then
// holds many records, so the offsets understate the history.
func (f *agingFleet) update(times int) {
	f.run(f.dir, func(s *rocketmq.Store) {
		var wg sync.WaitGroup
		for i := range f.devices {
			wg.Go(func() {
				if _, err := s.Connect(&store.Change{Kind: store.Connect, Client: fmt.Sprint(i), Expiry: math.MaxUint32}); err != nil {
					f.t.Error(err)
				}
			})
		}
		wg.Wait()

		for n := range times {
			done, cursor := testkit.NewResults(f.t), []store.Position{{Queue: 7, Offset: int64(n)}}
			for i := range f.devices {
				s.Change(&store.Change{Kind: store.Progress, Client: fmt.Sprint(i), Cursor: cursor}, done, uint64(i))
			}
			done.WaitAppended(f.devices)
			testutil.WaitUntil(time.Now().Add(20 * time.Millisecond))
		}
		testutil.WaitUntil(time.Now().Add(40 * time.Second)) // until only heartbeats fill a pull
	})
}

func (f *agingFleet) copyDir(dir string) string {
	to := f.t.TempDir()
	testutil.Must(f.t, os.CopyFS(to, os.DirFS(dir)))
	return to
}

// measureStart returns the number of records that a node reads when it starts on dir. Each session
// in a snapshot counts as a record.
func (f *agingFleet) measureStart(dir string) (records, skips int64) {
	f.served.Store(0)
	f.pulls.Store(0)
	f.run(dir, func(s *rocketmq.Store) {
		stats := s.SessionLogStats()
		records, skips = f.served.Load()+stats.SnapshotsLoaded.Load()*int64(f.devices), stats.Skips.Load()
		if delayed, _ := s.CountDelayed(); s.CountSessions() != int64(f.devices) || delayed != 0 {
			f.t.Errorf("%d sessions and %d delayed messages, want %d and 0", s.CountSessions(), delayed, f.devices)
		}
	})
	return records, skips
}

// idle lets the history grow older than the tombstones.
func (f *agingFleet) idle() { testutil.WaitUntil(time.Now().Add(11 * time.Minute)) }

// takeSnapshot appends a snapshot, after which an empty node has the least to read.
func (f *agingFleet) takeSnapshot() {
	f.run(f.dir, func(s *rocketmq.Store) {
		end, _ := s.SessionLog().Next(0)
		testutil.Eventually(f.t, "there is a snapshot", func() bool { return s.SessionLog().RequireSnapshot(0, end) })
	})
}

func TestReturningNodeReadsAtMostTwiceAsMuchAsAnEmptyOne(t *testing.T) {
	for _, devices := range testutil.Sample(1, []int{20, 200, 1000}) {
		testutil.Simulate(t, fmt.Sprint(devices), func(t *testing.T) {
			f := newAgingFleet(t, devices)
			f.update(1)
			old, missed := f.copyDir(f.dir), 0
			for _, records := range []int{1000, 5000, testutil.Size(t, 6000, 60000), 0} {
				if records > 0 {
					f.update(records / devices)
				} else {
					f.takeSnapshot()
				}
				f.idle()
				missed += records
				returning, skips := f.measureStart(f.copyDir(old))
				empty, _ := f.measureStart(t.TempDir())
				t.Logf("%d updates missed: the returning node read %d records, and the empty one %d", missed, returning, empty)
				if returning > 2*empty || (missed > 10000 && skips != 1) {
					t.Errorf("the returning node read too much, with %d skips", skips)
				}
			}
		})
	}
}

// mustReturnCheaply compares a node that starts on an old directory with an empty one.
func (f *agingFleet) mustReturnCheaply(old string) {
	f.t.Helper()
	returning, _ := f.measureStart(old)
	empty, _ := f.measureStart(f.t.TempDir())
	f.t.Logf("the returning node read %d records, and the empty one %d", returning, empty)
	if returning > 2*empty {
		f.t.Error("the returning node read too much")
	}
}

// The offsets do not reveal the size of the backlog.
func TestReturningNodeSkipsABurstOfFewMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newAgingFleet(t, 200)
		f.update(1)
		f.takeSnapshot()
		old := f.copyDir(f.dir)
		f.update(20)
		f.takeSnapshot()
		f.mustReturnCheaply(old)
	})
}

func TestReturningNodeSkipsTheRemovalOfMostSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newAgingFleet(t, 500)
		f.update(1)
		f.takeSnapshot()
		old := f.copyDir(f.dir)
		f.run(f.dir, func(s *rocketmq.Store) {
			for ; f.devices > 10; f.devices-- {
				f.change(s, &store.Change{Kind: store.Remove, Client: fmt.Sprint(f.devices - 1)})
			}
		})
		f.idle()
		f.update(1)
		f.takeSnapshot()
		f.mustReturnCheaply(old)
	})
}

func TestJoiningNodeDoesNotReadTheSessionHistory(t *testing.T) {
	for _, devices := range testutil.Sample(1, []int{5, 100, 400}) {
		testutil.Simulate(t, fmt.Sprint(devices), func(t *testing.T) {
			f := newAgingFleet(t, devices)
			joinAfter := func(updates int) int64 {
				f.update(updates)
				f.run(f.dir, func(*rocketmq.Store) { f.idle() })
				records, _ := f.measureStart(t.TempDir())
				return records
			}
			young, aged := joinAfter(10), joinAfter(90)
			t.Logf("%d records after 10 updates, and %d after 100", young, aged)
			if aged > 2*young {
				t.Error("the cost grows with the history")
			}
		})
	}
}

// If the reader mistook the offset of a failed look-ahead for the view's, it would repair the log
// from the old view, and revive what was deleted.
func TestFailedPullDuringASkipRevivesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newAgingFleet(t, 10)
		f.update(1)
		f.run(f.dir, func(s *rocketmq.Store) {
			done := testkit.NewResults(t)
			s.Delay(&store.Delayed{Message: store.Message{Topic: "t/a", QoS: 1}, Due: time.Now().Add(time.Hour).UnixMilli()}, done, 0)
			done.WaitAppended(1)
		})
		old := f.copyDir(f.dir)

		f.run(f.dir, func(s *rocketmq.Store) {
			keys := []string{"8", "9"}
			testutil.Must(t, s.EachDelayed(store.DelayedQuery{}, func(d *store.Delayed) bool {
				keys = append(keys, d.Key)
				return true
			}))
			for _, key := range keys {
				f.change(s, &store.Change{Kind: store.Remove, Client: key})
			}
		})
		f.devices = 8
		f.idle()
		f.update(50)
		f.takeSnapshot()

		// The pulls verify the bookmark, search, copy, and return to the begin record.
		for pull := int64(1); pull <= 4; pull++ {
			f.failing.Store(pull)
			if _, skips := f.measureStart(f.copyDir(old)); skips != 1 {
				t.Errorf("%d skips after pull %d failed, want 1", skips, pull)
			}
		}
	})
}
