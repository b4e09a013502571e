package retaindb

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// quotaView is a minimal view. A value is the one-letter name of its user, repeated.
type quotaView struct {
	Quota
	t     *testing.T
	items map[string]Item
}

func newQuotaView(t *testing.T, topics, bytes int64) *quotaView {
	db, err := pebble.Open("", &pebble.Options{FS: vfs.NewMem()})
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, db.Close()) })

	v := &quotaView{t: t, items: map[string]Item{}}
	v.Quota = Quota{
		Topics: topics, Bytes: bytes, Shares: fair.On(), DB: db, Kind: 'r',
		CountKey: func(first string) []byte { return []byte("c" + first) },
		Totals:   func() (int64, int64) { all := v.sum("", ""); return all.topics, all.bytes },
		Describe: func(_ pebble.Reader, value []byte) (Item, error) {
			return Item{User: string(value[:1]), Size: int64(len(value))}, nil
		},
	}
	return v
}

// sum adds up the messages of a first-level topic and a user. An empty name selects all.
func (v *quotaView) sum(first, user string) (all amount) {
	for _, it := range v.items {
		if (first == "" || topic.First(it.Topic) == first) && (user == "" || it.User == user) {
			all = all.plus(amount{1, it.Size}, 1)
		}
	}
	return all
}

func (v *quotaView) admit(it Item) error {
	if v.TryAdmit(it) {
		return nil
	}
	return v.Admit(it)
}

func (v *quotaView) write(it Item) {
	var u Update
	u.Begin(&v.Quota)
	defer u.End()
	u.NoteWritten(it.Topic)
	if old, found := v.items[it.Topic]; found {
		u.Count(old, old.Size, -1)
		delete(v.items, it.Topic)
		testutil.Must(v.t, v.DB.Delete(TopicKey('r', it.Topic), pebble.NoSync))
	}
	if it.Size > 0 {
		u.Count(it, it.Size, 1)
		v.items[it.Topic] = it
		testutil.Must(v.t, v.DB.Set(TopicKey('r', it.Topic), []byte(strings.Repeat(it.User, int(it.Size))), pebble.NoSync))
	}
	first := topic.First(it.Topic)
	testutil.Must(v.t, v.DB.Set(v.CountKey(first), binary.AppendVarint(nil, v.sum(first, "").topics), pebble.NoSync))
}

// The decisions equal the rule on exact counts, also when scopes are evicted and scanned again.
func TestQuotaFollowsTheRule(t *testing.T) {
	for _, seed := range testutil.Seeds(t, 2, 20) {
		r, v := rand.New(rand.NewPCG(seed, 0)), newQuotaView(t, 6, 9000)
		for range 2000 {
			first := fmt.Sprint(r.IntN(maxScopes + 8))
			it := Item{Topic: fmt.Sprint(first, "/", r.IntN(8)), User: string("aaaaaab"[r.IntN(7)]), Size: 10 * r.Int64N(10)}
			old, exists := v.items[it.Topic]
			free := v.Bytes - v.sum("", "").bytes
			want := it.Size-old.Size <= free
			if !exists {
				want = it.Size <= fair.Room(v.sum("", it.User).bytes, free) &&
					fair.Room(v.sum(first, it.User).topics, v.Topics-v.sum(first, "").topics) > 0
			}
			if it.Size > 0 && (v.admit(it) == nil) != want {
				t.Fatalf("seed %d: %+v replaces %+v, and should fit: %t", seed, it, old, want)
			}
			if want {
				v.write(it)
			}
		}
		if len(v.scopes) != maxScopes || len(v.inFlight.byTopic)+len(v.inFlight.weights) > 0 {
			t.Errorf("seed %d: %d scopes, and in flight: %+v", seed, len(v.scopes), v.inFlight)
		}
	}
}

func TestQuotaForgetsUnwrittenMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newQuotaView(t, 10, 1000)
		for i := range 8 {
			testutil.Must(t, v.admit(Item{Topic: fmt.Sprint("t/", i), User: "a", Size: 1}))
		}
		testutil.Must(t, v.admit(Item{Topic: "t/0", User: "a", Size: 900})) // a replacement
		err := v.admit(Item{Topic: "t/8", User: "a", Size: 1})
		if !errors.Is(err, fair.ErrShare) || !v.IsWindowFull("a") || v.IsWindowFull("b") {
			t.Fatalf("got %v, and in flight: %+v", err, v.inFlight)
		}

		time.Sleep(2 * reservationTimeout)
		if v.IsWindowFull("a") {
			t.Error("the window is still full")
		}
		testutil.Must(t, v.admit(Item{Topic: "t/8", User: "a", Size: 1}))
	})
}

// A loop that makes its status a little larger each time ends at the allowance or at the ceiling.
func TestQuotaBoundsStatusMessages(t *testing.T) {
	const limit = 10_000
	for from, to := range map[int64]int64{limit: limit + limit/statusParts, statusCeiling*limit - 70: statusCeiling * limit} {
		v := newQuotaView(t, 10, limit)
		for it := (Item{Topic: "t/a", User: "a", Size: from}); it.Size == from || v.admit(it) == nil; {
			v.write(it)
			it.Size, it.Status = it.Size+50, Status{rand.Uint64(), it.Size}
		}
		if used := v.sum("", "").bytes; used == from || used > to {
			t.Errorf("%d bytes have grown to %d", from, used)
		}
	}
}

func TestQuotaOfNewStatusTopics(t *testing.T) {
	v := newQuotaView(t, 10, 10_000)
	v.Shares = nil
	v.write(Item{Topic: "t/a", User: "a", Size: v.Bytes - 30})
	birth := Item{Topic: "t/b", User: "b", Size: 100, Status: Status{1, 80}}
	testutil.Must(t, v.admit(birth))
	v.write(birth)
	birth.Topic = "t/c"
	if v.admit(birth) == nil {
		t.Error("a new topic was admitted beyond the limit")
	}
}
