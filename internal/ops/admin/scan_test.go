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
