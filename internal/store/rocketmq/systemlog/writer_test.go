package systemlog

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// stored returns, for each message in the log, its records joined by spaces.
func stored(t *testing.T, p *testkit.Peer) (messages []string) {
	t.Helper()
	for _, body := range p.Queue("log", 0) {
		var all []string
		if !eachRecord(body, func(record []byte) { all = append(all, string(record)) }) {
			t.Errorf("the message %q is malformed", body)
		}
		messages = append(messages, strings.Join(all, " "))
	}
	return messages
}

// isWrite reports whether r writes to the log.
func isWrite(r *remotingtest.Request) bool {
	return r.Code == testkit.CodeSend && r.Fields["b"] == "log"
}

// While a broker rejects writes, records accumulate and the outage is reported once. After it
// recovers, all records are written in order.
func TestRecordsAccumulateDuringOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		var busy atomic.Bool
		var tries, reported atomic.Int64
		busy.Store(true)
		p.On(func(r *remotingtest.Request) bool {
			if !isWrite(r) || !busy.Load() {
				return false
			}
			tries.Add(1)
			r.Reply(2, "busy", nil, nil)
			return true
		})
		w := newLog(t, p, Options{Unwritable: func(*cluster.Queue, error) { reported.Add(1) }}).Queues[0].Writer
		for _, record := range []string{"a", "b", "c"} {
			w.Append(Record{Data: []byte(record)})
		}
		testutil.Eventually(t, "the message is resent", func() bool { return tries.Load() > 2 })
		if _, err := w.Failure(); err == nil || reported.Load() != 1 {
			t.Errorf("the writer's error is %v, reported %d times; want an error reported once", err, reported.Load())
		}
		if w.Flush(time.Millisecond) {
			t.Error("Flush succeeded although the broker rejects all writes")
		}
		busy.Store(false)
		if !w.Flush(testutil.Timeout) {
			t.Fatal("the records were not written")
		}
		if got := stored(t, p); !slices.Equal(got, []string{"a", "b c"}) {
			t.Errorf("stored: %q", got)
		}
		synctest.Wait() // Flush does not wait for the confirmation, which advances Written.
		if _, err := w.Failure(); err != nil || w.Written() != 2 {
			t.Errorf("after two messages: error %v, written up to %d", err, w.Written())
		}
		refused := make(chan error, 1)
		w.Append(Record{Data: []byte("d"), Done: func(err error) { refused <- err }})
		if err := <-refused; !errors.Is(err, store.ErrClosed) {
			t.Errorf("a record appended after Flush got %v, want ErrClosed", err)
		}
	})
}

// A record that the broker rejects permanently fails on its own. The other records of the same
// message are written.
func TestBadRecordFailsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		var first atomic.Pointer[remotingtest.Request]
		p.On(func(r *remotingtest.Request) bool {
			switch {
			case !isWrite(r):
				return false
			// Hold the first message, so that the other records are batched together.
			case first.CompareAndSwap(nil, r):
				return true
			case strings.Contains(string(r.Body), "bad"):
				r.Reply(13, "illegal", nil, nil)
				return true
			}
			return false
		})
		w := newLog(t, p, Options{Unwritable: func(*cluster.Queue, error) {}, Elapsed: func() time.Duration { return 1 }}).Queues[0].Writer
		done := map[string]chan error{}
		for _, record := range []string{"first", "bad", "good"} {
			reported := make(chan error, 1)
			done[record] = reported
			w.Append(Record{Data: []byte(record), Deadline: 2, Done: func(err error) { reported <- err }})
		}
		testutil.Eventually(t, "the first message is sent", func() bool { return first.Load() != nil })
		first.Load().Reply(0, "", map[string]string{"msgId": "7F0000010000000000000000", "queueId": "0", "queueOffset": "0"}, nil)
		for record, reported := range done {
			if err := <-reported; (err != nil) != (record == "bad") {
				t.Errorf("record %s completed with %v", record, err)
			}
		}
		if got := stored(t, p); !slices.Equal(got, []string{"good"}) {
			t.Errorf("stored: %q", got)
		}
	})
}

func refuseWritesAsBusy(r *remotingtest.Request) (handled bool) {
	if isWrite(r) {
		r.Reply(2, "busy", nil, nil)
	}
	return isWrite(r)
}

// A record fails with the broker's error once its deadline has passed.
func TestRecordFailsAtItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		p.On(refuseWritesAsBusy)
		var now atomic.Int64
		w := newLog(t, p, Options{
			Unwritable: func(*cluster.Queue, error) { now.Store(5) }, Elapsed: func() time.Duration { return time.Duration(now.Load()) },
		}).Queues[0].Writer
		reported := make(chan error, 1)
		w.Append(Record{Data: []byte("a"), Deadline: 5, Done: func(err error) { reported <- err }})
		if err := <-reported; err == nil || !strings.Contains(err.Error(), "topic log on broker broker-a") {
			t.Errorf("the record completed with %v", err)
		}
		testutil.Eventually(t, "the failure ends with the last record", func() bool {
			_, err := w.Failure()
			return err == nil
		})
	})
}

// The backoff delays no record beyond its deadline, whether the record is in the first message or
// has waited behind it.
func TestBackoffEndsAtTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		p.On(refuseWritesAsBusy)
		began := time.Now()
		elapsed := func() time.Duration { return time.Since(began) }
		w := newLog(t, p, Options{Unwritable: func(*cluster.Queue, error) {}, Elapsed: elapsed}).Queues[0].Writer

		deadlines := []time.Duration{2500 * time.Millisecond, 2600 * time.Millisecond, 4 * time.Second}
		failedAt := make(chan time.Duration, len(deadlines))
		for _, deadline := range deadlines {
			w.Append(Record{Data: []byte("a"), Deadline: deadline, Done: func(error) { failedAt <- elapsed() }})
		}
		for _, want := range deadlines {
			if got := <-failedAt; got != want {
				t.Errorf("a record with the deadline %v failed after %v", want, got)
			}
		}
	})
}

// A record above the broker's size limit is refused, and delays no other record. Records that are
// only too large together are written separately.
func TestOversizedRecordIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		var open atomic.Bool
		p.On(func(r *remotingtest.Request) bool {
			switch {
			case isWrite(r) && !open.Load():
				r.Reply(2, "busy", nil, nil)
			case isWrite(r) && len(r.Body) > 10:
				r.Reply(13, testkit.TooLargeRemark, nil, nil)
			default:
				return false
			}
			return true
		})
		var refused atomic.Int64
		w := newLog(t, p, Options{
			Unwritable: func(*cluster.Queue, error) {}, TooLarge: func(int, []byte) { refused.Add(1) },
		}).Queues[0].Writer
		for _, record := range []string{"first", "second", "much-too-large", strings.Repeat("x", 17<<20), "third", "fourth"} {
			w.Append(Record{Data: []byte(record)})
		}
		open.Store(true)
		if !w.Flush(testutil.Timeout) {
			t.Fatal("the records were not written")
		}
		if got := stored(t, p); !slices.Equal(got, []string{"first", "second", "third", "fourth"}) {
			t.Errorf("stored: %q", got)
		}
		testutil.Eventually(t, "both large records are refused", func() bool { return refused.Load() == 2 })
	})
}

// Records become outdated before Append, between two attempts, and behind another message.
func TestOutdatedRecordsAreNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, start := testkit.StartPeer(t), time.Now()
		p.On(func(r *remotingtest.Request) bool {
			isRefused := isWrite(r) && time.Since(start) < time.Minute
			if isRefused {
				r.Reply(2, "busy", nil, nil)
			}
			return isRefused
		})
		w := newLog(t, p, Options{Unwritable: func(*cluster.Queue, error) {}}).Queues[0].Writer

		results := make(chan error, 3)
		done := func(err error) { results <- err }
		w.Append(Record{Data: []byte("late"), ValidUntil: start.Add(-time.Second), Done: done})
		w.Append(Record{Data: []byte("retried"), ValidUntil: start.Add(time.Second), Done: done})
		w.Append(Record{Data: []byte("a")})
		w.Append(Record{Data: []byte("queued"), ValidUntil: start.Add(time.Second), Done: done})
		w.Append(Record{Data: []byte("b"), ValidUntil: start.Add(time.Hour)})

		if !w.Flush(time.Hour) || !slices.Equal(stored(t, p), []string{"a b"}) {
			t.Errorf("stored: %q", stored(t, p))
		}
		for range cap(results) {
			if err := testutil.Receive(t, results); !errors.Is(err, ErrOutdated) {
				t.Errorf("got %v", err)
			}
		}
	})
}
