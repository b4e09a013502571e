package session

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// DISCONNECT may change the session expiry, but not make a session persistent [MQTT-3.14.2-2].
func TestSessionExpiryInDisconnect(t *testing.T) {
	for _, tt := range []struct {
		connect, disconnect uint32
		isError, isKept     bool
	}{{0, 0, false, false}, {0, 60, true, false}, {3600, 0, false, false}, {3600, 60, false, true}} {
		testutil.Simulate(t, fmt.Sprint(tt.connect, " to ", tt.disconnect), func(t *testing.T) {
			b := newBroker(t)
			cl, _ := b.connect(mqtt.V5, "client", func(p *mqtt.Connect) { p.SessionExpiry = tt.connect })
			cl.packet(&mqtt.Disconnect{HasSessionExpiry: true, SessionExpiry: tt.disconnect})
			if tt.isError {
				cl.wantDisconnect(mqtt.ProtocolError)
			}
			cl.nothing()
			if _, ack := b.connect(mqtt.V5, "client", keep); ack.SessionPresent != tt.isKept {
				t.Errorf("Session Present is %t", ack.SessionPresent)
			}
		})
	}
}

func TestDiscardedMessagesAreCountedAndLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &testutil.LogBuffer{}
		b := newBroker(t, logTo(log))
		cl, _ := b.connect(mqtt.V5, "client")
		cl.c.Discarded(3, true)
		wantLine(t, log, msgPublishRefused, "messages=3", "moreUnread=true", "maxPublishRate")
		if n := b.m.stats.Rejected[RejectedThrottled].Load(); n != 3 {
			t.Errorf("counted %d messages, want 3", n)
		}
	})
}

// A persistent session that has become quiet still deletes the records of its ended filters.
func TestQuietSessionDeletesEndedFilters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, noTicks)
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.full.Store(true)
		sub.edit(pub, "+a a +# -a")
		sub.drain("a")
		sub.c.Quiet()
		sub.gone()
		if n := b.countEnded("sub"); n != 0 {
			t.Errorf("%d ended filters are still stored", n)
		}
	})
}

// An outage that has ended is not given as the reason for a later wait.
func TestWaitDoesNotReportEndedOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var result atomic.Pointer[error]
		b := newBroker(t, interceptReads(func(*store.Query) error { return *result.Load() }))
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.subscribe("t", 1)
		fallBehind := func(err error) {
			result.Store(&err)
			sub.full.Store(true)
			pub.send("t", "x", 1)
			sub.makeRoom()
		}

		fallBehind(store.ErrUnavailable)
		if w := sub.oldestWait(); !errors.Is(w.Err, store.ErrUnavailable) {
			t.Errorf("during the outage, the message waits for %v (%v)", w.Cause, w.Err)
		}
		result.Store(new(error))
		sub.accept(sub.wantPublish("t", "x", 1))

		fallBehind(store.ErrPending)
		if w := sub.oldestWait(); w.Err != nil {
			t.Errorf("after the outage, the message waits for %v (%v)", w.Cause, w.Err)
		}
	})
}
