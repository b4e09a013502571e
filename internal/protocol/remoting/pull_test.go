package remoting

import (
	"context"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
)

// Each case is an answer of PullMessageProcessor for a status of DefaultMessageStore.getMessage, on a queue that has [10, 20) unless it says otherwise.
func TestOutcome(t *testing.T) {
	for _, c := range []struct {
		status                       string
		code                         PullStatus
		offset, next, minimum, limit int64
		want                         Outcome
		goOn                         int64
	}{
		{"FOUND", Found, 12, 15, 10, 20, Messages, 15},
		{"OFFSET_OVERFLOW_ONE", NoNewMessage, 20, 20, 10, 20, Caught, 20},
		{"OFFSET_OVERFLOW_ONE of a slave, from 5.0 on", NoMatched, 20, 20, 10, 20, Unclear, 20},
		{"OFFSET_TOO_SMALL", OffsetIllegal, 3, 10, 10, 20, Missing, 10},
		{"OFFSET_TOO_SMALL of a slave", NoMatched, 3, 3, 10, 20, Missing, 10},
		{"OFFSET_OVERFLOW_BADLY", OffsetIllegal, 25, 20, 10, 20, Truncated, 25},
		{"OFFSET_OVERFLOW_BADLY of a slave", NoMatched, 25, 25, 10, 20, Truncated, 25},
		{"OFFSET_FOUND_NULL", NoNewMessage, 12, 16, 10, 20, Missing, 16},
		{"OFFSET_FOUND_NULL, the next file is to come", NoNewMessage, 12, 300_000, 10, 20, Missing, 20},
		{"OFFSET_FOUND_NULL of a slave", NoNewMessage, 12, 12, 10, 20, Caught, 12},
		{"MESSAGE_WAS_REMOVING", NoMatched, 12, 16, 10, 20, Missing, 16},
		{"RocksDB fails", NoMatched, 12, 12, 10, 20, Unclear, 12},
		{"OFFSET_RESET", OffsetIllegal, 12, 18, 10, 20, Unclear, 12},
		{"NO_MESSAGE_IN_QUEUE", NoNewMessage, 0, 0, 0, 0, Caught, 0},
		{"NO_MATCHED_LOGIC_QUEUE", OffsetIllegal, 12, 0, 0, 0, Truncated, 12},
	} {
		r := PullResult{Status: c.code, NextOffset: c.next, MinOffset: c.minimum, MaxOffset: c.limit}
		if got, goOn := r.Outcome(c.offset); got != c.want || goOn != c.goOn {
			t.Errorf("%s: outcome %d, go on at %d; want %d at %d", c.status, got, goOn, c.want, c.goOn)
		}
	}
}

// A broker's name can get another address. The first connection there has a number that no connection had before, and a higher one.
func TestGenerationAtAnotherAddress(t *testing.T) {
	b := &remotingtest.Broker{}
	b.AddTopic("T", 1)
	c := client(t, Options{})
	last := uint64(0)
	for range 2 {
		s := remotingtest.Start(t, b.Handle)
		r, err := c.PullSync(context.Background(), s.Addr(), &PullRequest{Topic: "T", MaxMsgs: 1})
		if err != nil || r.Generation <= last {
			t.Errorf("%v, connection %d after %d", err, r.Generation, last)
		}
		last = r.Generation
	}
}
