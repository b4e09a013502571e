package remoting

import (
	"context"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
)

// Each case is the response of PullMessageProcessor for one status of
// DefaultMessageStore.getMessage. Unless a case says otherwise, the queue holds the offsets [10,
// 20).
func TestOutcome(t *testing.T) {
	for _, c := range []struct {
		status                       string
		code                         PullStatus
		offset, next, minimum, limit int64
		want                         Outcome
		goOn                         int64
	}{
		{"FOUND", Found, 12, 15, 10, 20, Messages, 15},
		{"OFFSET_OVERFLOW_ONE", NoNewMessage, 20, 20, 10, 20, CaughtUp, 20},
		{"OFFSET_OVERFLOW_ONE from a slave, since 5.0", NoMatched, 20, 20, 10, 20, Unclear, 20},
		{"OFFSET_TOO_SMALL", OffsetIllegal, 3, 10, 10, 20, Missing, 10},
		{"OFFSET_TOO_SMALL from a slave", NoMatched, 3, 3, 10, 20, Missing, 10},
		{"OFFSET_OVERFLOW_BADLY", OffsetIllegal, 25, 20, 10, 20, Truncated, 25},
		{"OFFSET_OVERFLOW_BADLY from a slave", NoMatched, 25, 25, 10, 20, Truncated, 25},
		{"OFFSET_FOUND_NULL", NoNewMessage, 12, 16, 10, 20, Missing, 16},
		{"OFFSET_FOUND_NULL, the next file does not exist yet", NoNewMessage, 12, 300_000, 10, 20, Missing, 20},
		{"OFFSET_FOUND_NULL from a slave or tiered storage", NoNewMessage, 12, 12, 10, 20, Unclear, 12},
		{"NO_MATCHED_MESSAGE", NoMatched, 12, 16, 10, 20, Unclear, 12},
		{"MESSAGE_WAS_REMOVING", NoMatched, 12, 16, 10, 20, Missing, 16},
		{"RocksDB fails", NoMatched, 12, 12, 10, 20, Unclear, 12},
		{"OFFSET_RESET", OffsetIllegal, 12, 18, 10, 20, Unclear, 12},
		{"NO_MESSAGE_IN_QUEUE", NoNewMessage, 0, 0, 0, 0, CaughtUp, 0},
		{"NO_MATCHED_LOGIC_QUEUE", OffsetIllegal, 12, 0, 0, 0, Truncated, 12},
	} {
		r := PullResult{Status: c.code, Remark: c.status, NextOffset: c.next, MinOffset: c.minimum, MaxOffset: c.limit}
		if got, nextOffset := r.Outcome(c.offset); got != c.want || nextOffset != c.goOn {
			t.Errorf("%s: outcome %d, next offset %d; want %d, %d", c.status, got, nextOffset, c.want, c.goOn)
		}
	}
}

// A broker name can move to another address. The first connection to that address has a higher
// generation than any earlier connection.
func TestGenerationAtAnotherAddress(t *testing.T) {
	b := &remotingtest.Broker{}
	b.AddTopic("T", 1)
	c := client(t, Options{})
	last := uint64(0)
	for range 2 {
		s := remotingtest.Start(t, b.Handle)
		r, err := c.PullSync(context.Background(), s.Addr(), &PullRequest{Topic: "T", MaxMsgs: 1})
		if err != nil || r.Generation <= last {
			t.Errorf("%v, generation %d after %d", err, r.Generation, last)
		}
		last = r.Generation
	}
}
