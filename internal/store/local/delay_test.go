package local_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func (d *device) syncs() uint64 {
	synctest.Wait()
	counts := d.Stats().Syncs.Counts
	return uint64(counts[len(counts)-1])
}

// The messages of one commit delay share a sync, and none is acknowledged before it.
func TestCommitDelay(t *testing.T) {
	onDevice(t, 1<<30, local.Options{CommitDelay: 5 * time.Second}, func(d *device) {
		began := time.Now()
		from := subscribeOffline(d.T, d.Store, "away", "t")
		before, acks := d.syncs(), make(store.Waiter, 20)
		if waited := time.Since(began); waited > 0 {
			d.Errorf("the changes of a session waited for %v", waited)
		}
		for range 10 {
			if len(acks) > 0 {
				d.Fatal("a message was acknowledged before the delay had passed")
			}
			d.Append(&store.Message{Topic: "t", QoS: 1}, acks, 0)
			d.pass(500 * time.Millisecond)
		}
		if syncs := d.syncs() - before; syncs != 1 || len(acks) != 10 {
			d.Errorf("%d syncs and %d acknowledgments, want 1 and 10", syncs, len(acks))
		}
		d.crash()
		if got := countFrom(d.T, d.Store, from); got != 10 {
			d.Errorf("%d of 10 messages survived", got)
		}

		// A new subscriber does not wait for the retained message.
		began = time.Now()
		d.Append(&store.Message{Topic: "state", Retain: true, Payload: []byte("on")}, nil, 0)
		at, _ := d.Watch("state")
		if recs, _, err := d.FindRetained("state", "", at, 1); err != nil || len(recs) != 1 || time.Since(began) > 0 {
			d.Errorf("found %d messages after %v: %v", len(recs), time.Since(began), err)
		}
	})
}

// A checkpoint shares the sync of the next message, and is written by itself if none comes.
func TestCheckpointSharesASync(t *testing.T) {
	onDevice(t, 1<<30, local.Options{CheckpointDelay: time.Second}, func(d *device) {
		testutil.Must(d.T, change(d.Store, &store.Change{Kind: store.Connect, Client: "c", Expiry: 100}))
		testutil.Must(d.T, change(d.Store, &store.Change{Kind: store.Progress, Client: "c", Follows: true}))
		checkpoint := func(offset int64) {
			d.Change(&store.Change{Kind: store.Checkpoint, Cursor: []store.Position{{Offset: offset}}}, nil, 0)
		}
		expect := func(offset int64) {
			d.Helper()
			if s, err := d.Load("c"); err != nil || len(s.Cursor) != 1 || s.Cursor[0].Offset != offset {
				d.Errorf("the session is %+v, want the offset %d; error %v", s, offset, err)
			}
		}
		before := d.syncs()
		checkpoint(1)
		d.pass(500 * time.Millisecond)
		_, err := publish(d.Store, message(1))
		testutil.Must(d.T, err)
		if d.syncs() != before+1 {
			d.Errorf("%d syncs, want 1", d.syncs()-before)
		}
		expect(1)
		checkpoint(2)
		d.pass(time.Second)
		expect(2)
		checkpoint(3)
		testutil.Must(d.T, d.Close())
		d.open()
		expect(3)
	})
}
