package admin_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// faultyLog is a store whose reads can be made to fail, or to make no progress.
type faultyLog struct {
	*local.Store
	fails, stalls atomic.Bool
}

func (l *faultyLog) Read(from store.Position, q *store.Query, maxBytes int) ([]store.Record, int64, int64, error) {
	switch {
	case l.fails.Load():
		return nil, from.Offset, 0, store.ErrUnavailable
	case l.stalls.Load():
		return nil, from.Offset, 0, nil
	}
	return l.Store.Read(from, q, maxBytes)
}

func startWithFaultyLog(t *testing.T) (*admintest.Node, *faultyLog) {
	log := &faultyLog{}
	return admintest.Start(t, admintest.Options{
		Session: func(o *session.Options) { log.Store, o.Store = o.Store.(*local.Store), log },
		Admin:   func(o *admin.Options) { o.Store = log },
	}), log
}

// withEachFault calls check during each fault of the log, and again after it has ended.
func (l *faultyLog) withEachFault(check func(faulty bool)) {
	for _, fault := range []*atomic.Bool{&l.fails, &l.stalls} {
		for _, faulty := range []bool{true, false} {
			fault.Store(faulty)
			check(faulty)
		}
	}
}

// A receipt that cannot be read is not reported as missing.
func TestReceiptWithIncompleteScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, log := startWithFaultyLog(t)
		c := n.Connect("dev")
		c.TrySubscribe(1, "a")
		sent, err := n.Admin().Publish(t.Context(), &admin.Message{Topic: "a", QoS: 1, Receipt: true})
		testutil.Must(t, err)
		c.Receive()

		log.withEachFault(func(faulty bool) {
			r, err := n.Admin().Receipt(t.Context(), "dev", sent.Position)
			if (err != nil) != faulty || (!faulty && r.State != admin.ReceiptAcknowledged) {
				t.Errorf("faulty %v: %+v, %v", faulty, r, err)
			}
		})
	})
}

func TestBacklogWithIncompleteScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, log := startWithFaultyLog(t)
		c := n.Connect("dev")
		c.TrySubscribe(1, "a")
		goOffline(t, n, c, "dev")
		n.Connect("sender").Publish("a", "pending", 1)

		log.withEachFault(func(faulty bool) {
			b, err := n.Admin().Backlog("dev", 1)
			testutil.Must(t, err)
			if b.Exact == faulty || (len(b.Notes) > 0) != faulty || (!faulty && b.Count != 1) {
				t.Errorf("faulty %v: %+v", faulty, b)
			}
		})
	})
}

// An incomplete page says so, and the next page finds what it has left out.
func TestLoggedWithIncompleteScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, log := startWithFaultyLog(t)
		n.Connect("sender").Publish("a", "m", 1)

		before := ""
		log.withEachFault(func(faulty bool) {
			page, err := n.Admin().Logged("a", before, 9)
			testutil.Must(t, err)
			if page.Incomplete != faulty || (page.Next != "") != faulty || (!faulty && len(page.Messages) != 1) {
				t.Errorf("faulty %v: %+v", faulty, page)
			}
			before = page.Next
		})
	})
}

// holedLog is a store that has lost the offsets in [from, to). If from is 0, they have expired.
type holedLog struct {
	admin.Store
	from, to int64
	hidesEnd bool // Watch omits the queue, as it does if the queue's broker is unavailable
}

func (l *holedLog) Read(at store.Position, q *store.Query, _ int) ([]store.Record, int64, int64, error) {
	if l.from <= at.Offset && at.Offset < l.to {
		return nil, l.to, l.to - at.Offset, nil
	}
	return l.Store.Read(at, q, 1)
}

func (l *holedLog) At(store.Queue, int64) (int64, error) {
	if l.from == 0 {
		return l.to, nil
	}
	return 0, nil
}

func (l *holedLog) Watch(filter string) ([]store.Position, error) {
	if l.hidesEnd {
		return nil, nil
	}
	return l.Store.Watch(filter)
}

// A search ends at expired messages, continues past damaged ones, and admits to an omitted queue.
func TestLoggedWithMissingParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, w := &holedLog{}, new(store.WriteGroup)
		n := admintest.Start(t, admintest.Options{Admin: func(o *admin.Options) { log.Store, o.Store = o.Store, log }})
		first := n.Store().Next(0)
		for range 300 {
			n.Store().Append(&store.Message{Topic: "a", QoS: 1}, w.Add(), 0)
		}
		testutil.Must(t, w.Wait())
		expect := func(what string, limit, messages int, incomplete bool) {
			t.Helper()
			page, err := n.Admin().Logged("a", "", limit)
			testutil.Must(t, err)
			if len(page.Messages) != messages || page.Incomplete != incomplete || page.Next != "" {
				t.Errorf("%s: %d messages, incomplete %v, next %q", what, len(page.Messages), page.Incomplete, page.Next)
			}
		}

		log.to = n.Store().Next(0) - 2
		expect("expired", 2, 2, false)
		log.from = first + 3
		expect("damaged", 9, 5, false)
		log.hidesEnd = true
		expect("unavailable", 9, 0, true)
	})
}
