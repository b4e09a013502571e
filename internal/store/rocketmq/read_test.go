package rocketmq

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func queryFor(filter string) *store.Query {
	return &store.Query{Filters: []string{filter}, Match: func(name string) bool { return topic.Match(filter, name) }}
}

// resendOf returns m marked as a resend whose original may be anywhere in the queue.
func resendOf(m testkit.Sent) testkit.Sent {
	m.Raw.Properties = codec.AppendResentAfter(slices.Clone(m.Raw.Properties), codec.ResentAfter{Since: 1})
	return m
}

// backlogLength is the number of offsets that writeBacklog fills.
const backlogLength = 60

// writeBacklog fills t/0, and returns the payloads of the messages to t/wanted. Some of those are
// neighbors, and some are resent. The messages in between have other topics or are undeliverable.
func writeBacklog(b *testkit.FakeBroker) (wanted []string) {
	var all []testkit.Sent
	for i := 0; len(all) < backlogLength; i++ {
		m := fromNode("t/other", fmt.Sprint("payload-", 100+i))
		if i%10 == 1 || i%10 == 2 || i%10 == 4 {
			m = fromNode("t/wanted", m.Payload)
			wanted = append(wanted, m.Payload)
		}
		all = append(all, m)

		switch i % 10 {
		case 2:
			all = append(all, resendOf(m))
		case 5:
			all = append(all, fromNode("t/wanted", fmt.Sprint("redelivery-", i)))
			redelivery := &all[len(all)-1].Raw
			redelivery.Properties = append(redelivery.Properties, codec.PropDispatch+"\x01%LMQ%%retry%c%\x02"...)
		}
	}
	write(b, "t/0", all...)
	return wanted
}

// readPages reads a queue to its end in small pages, and checks each record against Get.
func (s *testStore) readPages(t *testing.T, from store.Position, filter string) (payloads []string, missed int64) {
	t.Helper()
	const maxBytes = len("t/wanted"+"payload-100") + 1
	for query := queryFor(filter); ; {
		recs, next, n, err := s.Read(from, query, maxBytes)
		testutil.Must(t, err)
		room := maxBytes
		for _, rec := range recs {
			if room <= 0 {
				t.Fatalf("a page of %d bytes has %d messages", maxBytes, len(recs))
			}
			room -= len(rec.Topic) + len(rec.Payload)

			got, err := s.Get(rec.Position)
			if err != nil || string(got.Payload) != string(rec.Payload) || got.Position != rec.Position || got.Order != rec.Order {
				t.Fatalf("Read returned %+v, but Get returned %+v and %v", rec, got, err)
			}
		}

		payloads, missed = append(payloads, keysOf(recs)...), missed+n
		if next == from.Offset {
			return payloads, missed
		}
		from.Offset = next
	}
}

// A read returns the same messages, wherever they come from.
func TestReadReturnsEachMessageOnce(t *testing.T) {
	for _, source := range []string{"untailed queue", "backfilled index", "tail cache", "live index", "reopened index", "no index"} {
		testutil.Simulate(t, source, func(t *testing.T) {
			f := startSingleQueues(t, 1)
			b, o := f.Brokers[0], Options{Dir: t.TempDir()}
			switch source {
			case "live index":
				o.MaxRecentBytes = 1
			case "no index":
				o.MaxRecentBytes, o.MaxIndexBytes = 1, -1
			}
			s, sink := startReader(t, f, o)
			start := store.Position{Queue: s.queue(t, "t/a").Key}

			isLive := source != "untailed queue" && source != "backfilled index"
			if isLive {
				s.watch(t, "t/#")
			}
			want := writeBacklog(b)
			if isLive {
				testutil.Eventually(t, "the originals are delivered", func() bool { return sink.count("") == backlogLength*10/12 })
			}
			switch source {
			case "tail cache":
				b.RefusePulls()
			case "reopened index":
				testutil.Must(t, s.Close())
				s = startStore(t, f, o)
				fallthrough
			case "backfilled index":
				s.watch(t, "t/#")
			}

			for _, filter := range []string{"t/wanted", "+/wanted"} {
				if got, missed := s.readPages(t, start, filter); !slices.Equal(got, want) || missed > 0 {
					t.Errorf("%s: got %v and missed %d, want %v", filter, got, missed, want)
				}
			}
			backfilled, skipped := s.stats.Index.Backfilled.Load(), s.stats.Skipped.Load()
			hasIndex := source != "untailed queue" && source != "no index"
			if (backfilled > 0) != (source == "backfilled index") || (skipped > 0) != hasIndex {
				t.Errorf("%d offsets were backfilled, and %d were skipped", backfilled, skipped)
			}
			if s.Spread(start.Queue) != nil {
				t.Error("the messages of nodes were taken for those of an application")
			}
		})
	}
}

// A reader learns how many messages have expired, and that an application writes to the topic.
func TestReadOfOldBacklog(t *testing.T) {
	for _, isTailed := range []bool{false, true} {
		testutil.Simulate(t, fmt.Sprint("tailed ", isTailed), func(t *testing.T) {
			f := startSingleQueues(t, 1)
			b := f.Brokers[0]
			for i := range 3 {
				write(b, "t/0", storedAgo(time.Hour, fromNode("t/wanted", fmt.Sprint("expired", i))))
			}
			b.Expire(time.Now())
			tooDeep := fromApplication(strings.Repeat("t/", 200), "y")
			write(b, "t/0", fromApplication("t/other", "x"), tooDeep, fromNode("t/wanted", "kept"))
			var log testutil.LogBuffer
			s := startStore(t, f, Options{Logger: log.Logger()})
			start := store.Position{Queue: s.queue(t, "t/a").Key}
			if isTailed {
				s.watch(t, "t/#")
			}

			if got, missed := s.readPages(t, start, "t/wanted"); !slices.Equal(got, []string{"kept"}) || missed != 3 {
				t.Errorf("got %v and missed %d", got, missed)
			}
			if s.Spread(start.Queue) == nil {
				t.Error("the application was not noticed")
			}
			if !log.HasLine("cannot be delivered", "offset=4") {
				t.Errorf("the log has %s", log.String())
			}
			for _, offset := range []int64{0, 4, 6} {
				if _, err := s.Get(store.Position{Queue: start.Queue, Offset: offset}); !errors.Is(err, store.ErrExpired) {
					t.Errorf("Get of offset %d returned %v", offset, err)
				}
			}
		})
	}
}

// A reader with a callback does not wait for the index, and an unreadable queue is never mistaken
// for one without matching messages.
func TestReadWhileTheIndexIsFilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 1)
		b := f.Brokers[0]
		want := writeBacklog(b)
		s := startStore(t, f, Options{})
		start := store.Position{Queue: s.watch(t, "t/#")[0].Queue}

		repair := b.RefusePulls()
		if _, next, _, err := s.Read(start, queryFor("t/wanted"), 1<<20); !errors.Is(err, store.ErrUnavailable) || next != 0 {
			t.Errorf("the read of an unreadable queue returned the offset %d and %v", next, err)
		}
		repair()

		ready, query := make(chan struct{}, 1), queryFor("t/wanted")
		query.Ready = func() { ready <- struct{}{} }
		f.SlowDownReaders("t", time.Millisecond)
		if _, next, _, err := s.Read(start, query, 1<<20); !errors.Is(err, store.ErrPending) || next != 0 {
			t.Fatalf("the read returned the offset %d and %v", next, err)
		}
		testutil.Receive(t, ready)
		recs, next, _, err := s.Read(start, query, 1<<20)
		if err != nil || next != backlogLength || !slices.Equal(keysOf(recs), want) {
			t.Errorf("the read returned %v, the offset %d and %v", keysOf(recs), next, err)
		}
	})
}

// A session from a node that was ahead of this one waits at its position. If the queue is shorter
// than that, it was truncated, and the session must not skip the messages that fill it again.
func TestReadBeyondTheTailer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 1)
		b := f.Brokers[0]
		var isStuck atomic.Bool
		b.Hook = func(r *remotingtest.Request) bool {
			return isStuck.Load() && r.Code == testkit.CodePull && r.Fields["suspendTimeoutMillis"] != "0"
		}
		s, sink := startReader(t, f, Options{})
		queue := s.queue(t, "t/a").Key
		isStuck.Store(true)
		s.watch(t, "t/#")
		write(b, "t/0", fromNode("t/a", "0"), fromNode("t/a", "1"))
		for _, c := range []struct{ offset, truncations int64 }{{1, 0}, {2, 0}, {4, 1}} {
			recs, next, _, err := s.Read(store.Position{Queue: queue, Offset: c.offset}, queryFor("t/#"), 1000)
			if n := s.stats.Truncations.Load(); len(recs) > 0 || next != c.offset || err != nil || n != c.truncations {
				t.Fatalf("from %d: %d messages, the offset %d, %v and %d truncations", c.offset, len(recs), next, err, n)
			}
		}

		isStuck.Store(false)
		write(b, "t/0", fromNode("t/a", "2"))
		sink.expect("0 1 2")
		if got, _ := s.readPages(t, store.Position{Queue: queue, Offset: 4}, "t/#"); strings.Join(got, " ") != "2" {
			t.Errorf("the session got %v", got)
		}
	})
}

// The default topic can hold the messages of any filter. Another topic cannot, so a session skips
// it. A closed store does not pretend that a reader has reached the end.
func TestReadOfOtherTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 1)
		f.Topics["fallback"] = 1
		s, sink := startReader(t, f, Options{DefaultTopic: "fallback", StaticFirstTopics: []string{"t"}})
		s.linger()
		queues := s.Queues("t/#")
		for _, queue := range []string{"t/0", "fallback/0"} {
			write(f.Brokers[0], queue, fromNode("a.b/c", "x"))
		}
		sink.expect("x x")

		for i, want := range []int{0, 1} {
			if got, _ := s.readPages(t, store.Position{Queue: queues[i]}, "a.b/c"); len(got) != want {
				t.Errorf("queue %d has %d messages, want %d", i, len(got), want)
			}
		}
		if at := s.watch(t, store.P2P); len(at) != 2 || at[0].Offset != 1 {
			t.Errorf("p2p messages start at %v", at)
		}

		testutil.Must(t, s.Close())
		if _, _, _, err := s.Read(store.Position{Queue: queues[0], Offset: 1}, queryFor("t/#"), 1); !errors.Is(err, store.ErrClosed) {
			t.Errorf("a read after Close returned %v", err)
		}
		if _, err := s.Watch("t/#"); !errors.Is(err, store.ErrClosed) {
			t.Errorf("a watch after Close returned %v", err)
		}
	})
}

// The index does not outlive the messages, and a node that falls behind them continues with the
// oldest one.
func TestExpiredMessagesLeaveTheIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 1)
		b := f.Brokers[0]
		s, sink := startReader(t, f, Options{IndexRunRecords: 10})
		s.watch(t, "t/#")
		writeBacklog(b)
		synctest.Wait()
		before := sink.delivered()

		repair := b.RefusePulls()
		write(b, "t/0", fromNode("t/a", "read"))
		sink.expect(before + " read") // by the poll that was in flight
		testutil.Eventually(t, "the index has a file", func() bool { return s.IndexBytes() > 0 })
		write(b, "t/0", fromNode("t/a", "missed"))
		b.Expire(time.Now().Add(time.Second))
		repair()
		testutil.Eventually(t, "the message is counted", func() bool { return s.stats.Expired.Load() == 1 })
		write(b, "t/0", fromNode("t/a", "new"))
		sink.expect(before + " read new")

		s.source.TrimIndex()
		testutil.Eventually(t, "the file is deleted", func() bool { return s.IndexBytes() == 0 })
	})
}

// While a node cannot search for the original of a resend, it neither delivers nor skips it.
func TestResendWaitsForTheSearchForItsOriginal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const codeMinOffset = 31
		f := startSingleQueues(t, 1)
		b := f.Brokers[0]
		var isFailing atomic.Bool
		b.Hook = func(r *remotingtest.Request) bool {
			fails := isFailing.Load() && r.Code == codeMinOffset
			if fails {
				r.Reply(1, "system error", nil, nil)
			}
			return fails
		}
		s, sink := startReader(t, f, Options{})
		original := fromNode("t/a", "once")
		write(b, "t/0", original, resendOf(original), fromNode("t/a", "last"))
		start := store.Position{Queue: s.queue(t, "t/a").Key}

		isFailing.Store(true)
		recs, next, _, err := s.Read(start, queryFor("t/#"), 1000)
		if len(recs) != 1 || next != 1 || err != nil {
			t.Errorf("the read returned %v, the offset %d and %v", keysOf(recs), next, err)
		}
		s.watch(t, "t/#")
		write(b, "t/0", resendOf(original), resendOf(fromNode("t/a", "new")))
		testutil.Eventually(t, "the tailer fails", func() bool { return len(s.ReadDelays()) > 0 })

		isFailing.Store(false)
		sink.expect("new")
	})
}
