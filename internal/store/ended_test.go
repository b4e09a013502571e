package store

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

// The literal is the stored format. Version 0.5 takes an unknown pseudo subscription for an
// imported backlog only if it has two positions.
func TestEndedFilterFormat(t *testing.T) {
	e := &EndedFilter{Filter: "down/+", QoS: 2, NoLocal: true, Since: 1000, Until: 2000, Spans: map[Queue]Span{3: {40, 90}}}
	stored := Subscription{
		Filter: "$mqtt-import/ended/down/+", QoS: 2, NoLocal: true, Since: 1000,
		Start: []Position{{Queue: 3, Offset: 40}, {Queue: 3, Offset: 90}, {Offset: 2000}},
	}
	if got := e.Subscription(); !reflect.DeepEqual(got, stored) {
		t.Errorf("stored as %+v", got)
	}
	s := Session{Subscriptions: []Subscription{stored}}
	if got := s.Ended().All(); !reflect.DeepEqual(got, []*EndedFilter{e}) {
		t.Errorf("loaded as %+v", got)
	}
	if s.Ended().Fits(strings.Repeat("x", 65_535), 10) {
		t.Error("the longest filter fits after the prefix")
	}
}

func TestInheritedBacklog(t *testing.T) {
	var set *EndedFilters
	spans := map[Queue]Span{1: {40, 90}, 2: {NoStart, 7}}
	set = set.With(&EndedFilter{Filter: "a/+", QoS: 1, NoLocal: true, Since: 1000, Until: 2000, Spans: spans})
	heir := []Position{{Queue: 1, Offset: 90}, {Queue: 2, Offset: 7}, {Queue: 3, Offset: 5}}
	start, since := set.BacklogStart(heir, 2000)
	if want := []Position{{Queue: 1, Offset: 40}, {Queue: 3, Offset: 5}}; !slices.Equal(start, want) || since != 1000 {
		t.Errorf("the search begins at %v and %d", start, since)
	}
	wants := set.Condition("me", &Subscription{Start: heir, Since: 2000}, nil)
	for _, tt := range []struct {
		queue            Queue
		offset           int64
		topic, publisher string
		want             bool
	}{
		{1, 39, "a/1", "other", false},
		{1, 40, "a/1", "other", true},
		{1, 40, "a/1", "me", false},
		{1, 89, "a/1/2", "other", false},
		{1, 90, "a/1/2", "me", true},
		{2, 0, "a/1", "other", true},
		{3, 0, "a/1", "other", false},
	} {
		rec := Record{Position: Position{Queue: tt.queue, Offset: tt.offset}, Topic: tt.topic, Origin: OriginOf(tt.publisher)}
		if wants(&rec) != tt.want {
			t.Errorf("wrong result for %+v", tt)
		}
	}
}

func TestRetireChecksOnlyFinishedFilters(t *testing.T) {
	const n = 200
	var set *EndedFilters
	for i := range int64(n) {
		filter := strings.Repeat("x", int(i)) // the first is AnyTopic
		set = set.With(&EndedFilter{Filter: filter, Spans: map[Queue]Span{0: {0, 1}}})
		set, _ = set.Retire(func(Queue) int64 { return 0 })
		set = set.With(&EndedFilter{Filter: filter, Spans: map[Queue]Span{0: {0, (n - i) / 2}, 1: {0, n - i}}})
	}

	checks := 0
	for offset := int64(1); offset <= n; offset++ {
		var retired []*EndedFilter
		set, retired = set.Retire(func(Queue) int64 {
			checks++
			return offset
		})
		if len(retired) != 1 || retired[0].Spans[1].To != offset {
			t.Fatalf("retired %v at offset %d", retired, offset)
		}
	}
	if set != nil || checks > 12*n {
		t.Errorf("%d filters are left after %d checks", set.Len(), checks)
	}
}
