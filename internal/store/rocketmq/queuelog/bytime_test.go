package queuelog

import (
	"fmt"
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
)

// timedLog is a queue of which the messages below first have expired; those at gone cannot be read.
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

// Whatever a broker answers to a search by time, the first message of that time or later is found, and soon when the answer was near.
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
					for want < int64(len(times)) && gone(want) { // to begin at what is missing is the same
						want++
					}
					for got < int64(len(times)) && gone(got) {
						got++
					}
					if err != nil || got != want {
						t.Fatal(fmt.Sprintf("of %v from %d on, without %d: first since %d is %d after the answer %d, want %d", times, first, hole, ms, got, near, want), err)
					}
					if hole < 0 && near == want && l.pulls > 1 {
						t.Errorf("%d pulls, though the answer was right", l.pulls)
					}
				}
			}
		}
	}
}
