package admin

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The clocks differ by hours and jump in both directions, and a node often misses a request.
func TestEventCursorsIgnoreClocks(t *testing.T) {
	random := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	var nodes [3]*History
	var want []string
	for i := range nodes {
		nodes[i] = NewHistory()
		nodes[i].events.now = func() time.Time { return time.Unix(int64(i*3600+random.IntN(7200)), 0) }
		for j := range 100 * i {
			want = append(want, fmt.Sprintf("%d/%03d", i, j))
			nodes[i].RecordAction(Event{What: "wanted", About: want[len(want)-1]})
			nodes[i].RecordAction(Event{What: "other"})
		}
	}

	for _, forward := range []bool{false, true} {
		var got []string
		r := eventRequest{Query: EventQuery{What: "wanted", Limit: 5}, Forward: forward}
		for round := range len(want) {
			var batches []answer[eventBatch]
			for i, h := range nodes {
				if round > 10 || round%len(nodes) != i {
					batches = append(batches, answer[eventBatch]{value: h.events.readBatch(uint64(i), r)})
				}
			}
			p := EventPage{Events: takeEvents(batches, 7, forward)}
			for _, e := range p.Events {
				got = append(got, e.About)
			}

			if forward {
				p.continueForward(&r.Query, r.Marks, batches)
				r.Marks, _ = parseEventCursor(p.Newer)
			} else {
				p.continueBackward(r.Marks, batches)
				r.Marks, _ = parseEventCursor(p.Older)
			}
			if p.Older == "" && !p.More {
				break
			}
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("forward=%v: got %q", forward, got)
		}
	}
}

func TestEventsAreMergedByTime(t *testing.T) {
	at := func(second int64) Event { return Event{ID: second, Time: time.Unix(second, 0)} }
	batches := []answer[eventBatch]{
		{value: eventBatch{Events: []Event{at(8), at(2)}}}, {value: eventBatch{Events: []Event{at(9), at(7)}, Next: 6}},
	}
	if got := takeEvents(batches, 10, false); !reflect.DeepEqual(got, []Event{at(9), at(8), at(7)}) {
		t.Errorf("got %+v", got)
	}
}

func TestLargeAndDiscardedEvents(t *testing.T) {
	const discarded = 7
	a := &Admin{opts: Options{History: NewHistory()}}
	a.cluster.local = a
	for range maxActions + discarded {
		a.opts.History.RecordAction(Event{About: strings.Repeat("<", maxText)})
	}

	ctx := operator.WithCaller(t.Context(), operator.Caller{Via: "another node"})
	q := ClusterEventQuery{EventQuery: EventQuery{Limit: MaxPageSize}, Newer: eventCursor{{}}.String()}
	p, err := a.Cluster().Events(ctx, q)
	testutil.Must(t, err)
	if next := (eventCursor{{ID: p.Events[0].ID}}); p.Discarded != discarded || !p.More || p.Newer != next.String() {
		t.Errorf("got %d events, %d discarded, more=%v and the cursor %s", len(p.Events), p.Discarded, p.More, p.Newer)
	}
}

func FuzzEventCursor(f *testing.F) {
	for _, text := range []string{"", "a-1_b-0", "a--1", "_", "a-7fffffffffffffff", "a-1x"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		c, ok := parseEventCursor(text)
		if ok && (c.String() != text || slices.ContainsFunc(c, func(m eventMark) bool { return m.ID+1 <= 0 })) {
			t.Errorf("%q was read as %v", text, c)
		}
	})
}
