package logical

import (
	"fmt"
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
)

// timedLog is a fake queue. Messages at offsets below timedLog.first have expired, and those for
// which timedLog.gone returns true cannot be read.
type timedLog struct {
	times []int64
	first int64
	gone  func(offset int64) bool
	pulls int
}

func (l *timedLog) pull(at int64) (remoting.PullResult, error) {
	l.pulls++
	end := int64(len(l.times))
	r := remoting.PullResult{Status: remoting.Found, NextOffset: at, MinOffset: l.first, MaxOffset: end}
	switch {
	case at < l.first || at > end:
		r.Status = remoting.OffsetIllegal
		return r, nil
	case at == end:
		r.Status = remoting.NoNewMessage
		return r, nil
	}
	for n := 0; n < 2 && r.NextOffset < end; r.NextOffset++ {
		if !l.gone(r.NextOffset) {
			r.Body = testkit.AppendStored(r.Body, "T", int(r.NextOffset), l.times[r.NextOffset], message.BatchEntry{})
			n++
		}
	}
	if r.Body == nil {
		r.Status = remoting.NoMatched
	}
	return r, nil
}

// FirstSince finds the first message at or after a given time, regardless of what the broker's own
// search returned. It needs only one pull if the broker's result was exact.
func TestFirstSince(t *testing.T) {
	times := []int64{10, 10, 20, 20, 20, 20, 20, 20, 30, 40}
	for _, first := range []int64{0, 3, 10} {
		for _, hole := range []int64{-1, 0, 2, 5, 9} {
			gone := func(offset int64) bool { return hole >= 0 && offset >= hole && offset < hole+2 }
			for ms := int64(5); ms <= 45; ms += 5 {
				want := int64(slices.IndexFunc(times, func(at int64) bool { return at >= ms }))
				if want < 0 {
					want = int64(len(times))
				}
				want = max(want, first)
				for near := range int64(len(times)) + 1 {
					l := &timedLog{times: times, first: first, gone: gone}
					got, err := FirstSince(ms, first, near, l.pull)
					// Starting at a missing entry is equivalent to starting after it.
					for want < int64(len(times)) && gone(want) {
						want++
					}
					for got < int64(len(times)) && gone(got) {
						got++
					}
					if err != nil || got != want {
						t.Fatal(fmt.Sprintf("times %v, first offset %d, hole at %d: FirstSince(%d) = %d with the hint %d, want %d",
							times, first, hole, ms, got, near, want), err)
					}
					if hole < 0 && near == want && l.pulls > 1 {
						t.Errorf("%d pulls, although the broker's result was exact", l.pulls)
					}
				}
			}
		}
	}
}
