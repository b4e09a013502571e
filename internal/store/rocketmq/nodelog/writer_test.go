package nodelog

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// stored returns the records of each message in the log, with a space between two.
func stored(t *testing.T, p *testkit.Peer) (messages []string) {
	t.Helper()
	for _, body := range p.Queue("log", 0) {
		var all []string
		if !eachRecord(body, func(record []byte) { all = append(all, string(record)) }) {
			t.Errorf("the message %q is damaged", body)
		}
		messages = append(messages, strings.Join(all, " "))
	}
	return messages
}

// isWrite reports whether r writes to the log.
func isWrite(r *remotingtest.Request) bool {
	return r.Code == testkit.AskSend && r.Fields["b"] == "log"
}

// While a broker takes nothing, records collect. That is told once. When the broker takes messages again, all records come, in order.
func TestRecordsCollectWhileABrokerTakesNothing(t *testing.T) {
	p := testkit.StartPeer(t)
	var away atomic.Bool
	var tries, told atomic.Int64
	away.Store(true)
	p.On(func(r *remotingtest.Request) bool {
		if !isWrite(r) || !away.Load() {
			return false
		}
		tries.Add(1)
		r.Reply(2, "busy", nil, nil)
		return true
	})
	w := newLog(t, p, Options{Unwritable: func(*cluster.Queue, error) { told.Add(1) }}).Queues[0].Writer
	for _, record := range []string{"a", "b", "c"} {
		w.Append(Record{Data: []byte(record)})
	}
	testutil.Eventually(t, "the message is sent again", func() bool { return tries.Load() > 2 })
	if _, err := w.Silence(); err == nil || told.Load() != 1 {
		t.Errorf("the writer says %v, and told it %d times", err, told.Load())
	}
	if w.Flush(time.Millisecond) {
		t.Error("all is written, says the writer, though the broker takes nothing")
	}
	away.Store(false)
	if !w.Flush(testutil.Timeout) {
		t.Fatal("the records were not written")
	}
	if got := stored(t, p); !slices.Equal(got, []string{"a", "b c"}) {
		t.Errorf("stored: %q", got)
	}
	if _, err := w.Silence(); err != nil || w.Written() != 2 {
		t.Errorf("after two messages the writer says %v, and that it wrote up to %d", err, w.Written())
	}
	refused := make(chan error, 1)
	w.Append(Record{Data: []byte("d"), Done: func(err error) { refused <- err }})
	if err := <-refused; !errors.Is(err, store.ErrClosed) {
		t.Errorf("a record after the end was told %v", err)
	}
}

// A record that the broker never takes is given up alone: those that were in the same message are written.
func TestOneBadRecordIsGivenUp(t *testing.T) {
	p := testkit.StartPeer(t)
	var first atomic.Pointer[remotingtest.Request]
	p.On(func(r *remotingtest.Request) bool {
		switch {
		case !isWrite(r):
			return false
		case first.CompareAndSwap(nil, r): // the others collect meanwhile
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
		told := make(chan error, 1)
		done[record] = told
		w.Append(Record{Data: []byte(record), Due: 2, Done: func(err error) { told <- err }})
	}
	testutil.Eventually(t, "the first message is sent", func() bool { return first.Load() != nil })
	first.Load().Reply(0, "", map[string]string{"msgId": "7F0000010000000000000000", "queueId": "0", "queueOffset": "0"}, nil)
	for record, told := range done {
		if err := <-told; (err != nil) != (record == "bad") {
			t.Errorf("%s was told %v", record, err)
		}
	}
	if got := stored(t, p); !slices.Equal(got, []string{"good"}) {
		t.Errorf("stored: %q", got)
	}
}

// A record that is due is given up, and whoever appended it is told why.
func TestDueRecordIsGivenUp(t *testing.T) {
	p := testkit.StartPeer(t)
	p.On(func(r *remotingtest.Request) bool {
		if isWrite(r) {
			r.Reply(2, "busy", nil, nil)
		}
		return isWrite(r)
	})
	var now atomic.Int64
	w := newLog(t, p, Options{Unwritable: func(*cluster.Queue, error) { now.Store(5) }, Elapsed: func() time.Duration { return time.Duration(now.Load()) }}).Queues[0].Writer
	told := make(chan error, 1)
	w.Append(Record{Data: []byte("a"), Due: 5, Done: func(err error) { told <- err }})
	if err := <-told; err == nil || !strings.Contains(err.Error(), "topic log on broker broker-a") {
		t.Errorf("it was told %v", err)
	}
}
