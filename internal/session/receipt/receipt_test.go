package receipt

import (
	"sync/atomic"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Receipts outlive the version that wrote them.
func TestFormat(t *testing.T) {
	var got store.Message
	w := Writer{Append: func(m *store.Message, done store.Completion, _ uint64) {
		got = *m
		done.Appended(0, store.Position{}, nil)
	}}
	w.Add(IDOf(0xFFFE010203040506), "pump-7", Acknowledged)
	w.Flush(t.Context())
	if got.Topic != "$mqtt-import/receipt/b25c34899b348700b08846bb5c7a1732" || string(got.Payload) != "3" || got.Tag != "MQTT_RECEIPT" {
		t.Errorf("%+v", got)
	}
}

func TestOnlyTheAPIAsksForReceipts(t *testing.T) {
	rec := store.Record{Origin: NewOrigin(true)}
	if !IsMarked(&rec) || IDOf(rec.Origin) == (ID{}) || IDOf(NewOrigin(false)) != (ID{}) {
		t.Errorf("origin %x", rec.Origin)
	}
	rec.Publisher.Client = "pump-7"
	if IsMarked(&rec) {
		t.Error("the message of a client is marked")
	}
}

func TestLostReceiptsAreCounted(t *testing.T) {
	blocked, release := make(chan struct{}), make(chan struct{})
	stored := map[Kind]int{}
	w := Writer{Dropped: new(atomic.Int64), Append: func(m *store.Message, done store.Completion, _ uint64) {
		var err error
		stored[Kind(m.Payload[0])]++
		if Kind(m.Payload[0]) == Refused {
			close(blocked)
			testutil.Hold(t, release)
			err = store.ErrFull
		}
		done.Appended(0, store.Position{}, err)
	}}
	w.Add(ID{1}, "c", Refused)
	testutil.Receive(t, blocked)
	for _, kind := range []Kind{Sent, Acknowledged} {
		for range maxWaiting/2 + 1 {
			w.Add(ID{1}, "c", kind)
		}
	}
	close(release)
	w.Flush(t.Context())
	if w.Dropped.Load() != 3 || stored[Acknowledged] != maxWaiting/2 {
		t.Errorf("dropped %d, stored %v", w.Dropped.Load(), stored)
	}
}
