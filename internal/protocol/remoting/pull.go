package remoting

import (
	"context"
	"time"
)

// PullRequest requests messages from one queue (class PullMessageRequestHeader).
type PullRequest struct {
	// Group defaults to DefaultGroup. Brokers without autoCreateSubscriptionGroup reject a group
	// that they do not know (code 26).
	Group   string
	Topic   string
	QueueID int32
	Offset  int64
	// The broker also has its own limit, by default 32 messages from memory or 8 from disk.
	MaxMsgs  int32
	MaxBytes int32 // not sent if 0; ignored by brokers before 5.0
	// If Suspend is positive, the broker holds the request for up to this long, until a message
	// arrives.
	Suspend          time.Duration
	SubscriptionExpr string // tag expression; defaults to "*"
	Keepalive        Keepalive
}

// PullStatus is the status of a pull response.
type PullStatus int32

// The values are the broker's response codes.
const (
	Found        PullStatus = 0
	NoNewMessage PullStatus = 19 // Offset is the end of the queue, or the queue does not exist
	// The broker cannot read at Offset, or its filter matched nothing. See PullResult.Outcome.
	NoMatched     PullStatus = 20
	OffsetIllegal PullStatus = 21 // Offset is below MinOffset or above MaxOffset
)

// PullResult is the response to a pull.
type PullResult struct {
	Status PullStatus
	Remark string // the name of the store's GetMessageStatus; may be empty
	// NextOffset is where the broker suggests continuing. After OffsetIllegal it is only a guess,
	// and is not safe to use.
	NextOffset    int64
	MinOffset     int64
	MaxOffset     int64  // the offset after the last message
	Body          []byte // concatenated stored messages; owned by the caller
	SuggestBroker int64  // ID of the broker that should serve the next pull; 0 is the master
	// generation of the connection that delivered the response; see Client.Generation
	Generation uint64
}

// Outcome is the meaning of a pull response for the consumer.
type Outcome uint8

// Outcomes of a pull.
const (
	Messages Outcome = iota // Body contains messages
	CaughtUp                // the queue ends at the requested offset
	// the broker no longer has the messages between the requested and the next offset
	Missing
	// The queue ends before the requested offset, because messages were lost or this is a different
	// replica of the log.
	Truncated
	// the broker could not read and responded immediately; retry after a short delay
	Unclear
)

// Outcome interprets the response to a pull at offset, and returns the offset to continue at. It
// relies on the offsets more than on the status, because brokers report the same situation in
// several ways:
//
//   - If a file of the queue is missing, the status is NoNewMessage with a higher NextOffset, which
//     can be past the end of the queue (GetMessageStatus.OFFSET_FOUND_NULL).
//   - For an empty queue, the status is OffsetIllegal unless offset is 0 (NO_MESSAGE_IN_QUEUE,
//     NO_MATCHED_LOGIC_QUEUE).
//   - A slave returns NoMatched instead of OffsetIllegal and, since 5.0, also instead of
//     NoNewMessage. NextOffset then equals the requested offset.
//   - OffsetIllegal for an offset within the queue means that the group's offset was reset
//     (OFFSET_RESET, since 5.0). Such resets do not apply to this client.
//   - If a read from tiered storage fails, the status is NoMatched or NoNewMessage although the
//     offset is within the queue.
//
// The pull must not have had a SubscriptionExpr.
func (r *PullResult) Outcome(offset int64) (o Outcome, next int64) {
	next = min(r.NextOffset, r.MaxOffset)
	switch {
	case r.Status == Found:
		return Messages, r.NextOffset
	case offset > r.MaxOffset:
		return Truncated, offset
	case offset < r.MinOffset:
		return Missing, r.MinOffset
	// Without a filter, messages that "did not match" exist but could not be read.
	case r.Status != OffsetIllegal && r.Remark != "NO_MATCHED_MESSAGE" && next > offset:
		return Missing, next
	case r.Status == NoNewMessage && offset == r.MaxOffset:
		return CaughtUp, offset
	}
	return Unclear, offset
}

// Pull requests messages from a broker and calls done with the result. It never blocks. The
// deadline must be more than r.Suspend in the future. r may be reused as soon as Pull returns. done
// may run before Pull returns. See the package documentation for the goroutines on which it can
// run.
func (c *Client) Pull(addr string, r *PullRequest, deadline time.Time, done func(PullResult, error)) {
	var cmd command
	r.fill(&cmd)
	c.submit(addr, LinkPull, &cmd, &pending{deadline: deadline, keepalive: r.Keepalive, pull: done})
}

// PullSync is the blocking form of Pull. It uses the deadline of ctx, but waits no longer than
// r.Suspend plus Options.RequestTimeout.
func (c *Client) PullSync(ctx context.Context, addr string, r *PullRequest) (PullResult, error) {
	return await(ctx, addr, func(done func(PullResult, error)) (*conn, int32) {
		var cmd command
		r.fill(&cmd)
		return c.submit(addr, LinkPull, &cmd, &pending{deadline: c.deadline(ctx, r.Suspend), pull: done})
	})
}

// Bits of the sysFlag field of a pull (class PullSysFlag).
const (
	pullSuspend = 1 << 1
	// The request includes its subscription, so the broker does not need to know the group's
	// subscription.
	pullSubscription = 1 << 2
)

// fill writes the request into cmd.
func (r *PullRequest) fill(cmd *command) {
	cmd.code = codePullMessage
	flag := int64(pullSubscription)
	if r.Suspend > 0 {
		flag |= pullSuspend
	}
	expr := r.SubscriptionExpr
	if expr == "" {
		expr = "*"
	}
	cmd.str("consumerGroup", group(r.Group))
	cmd.str("topic", r.Topic)
	cmd.num("queueId", int64(r.QueueID))
	cmd.num("queueOffset", r.Offset)
	cmd.num("maxMsgNums", int64(r.MaxMsgs))
	cmd.num("sysFlag", flag)
	cmd.num("commitOffset", 0)
	cmd.num("suspendTimeoutMillis", r.Suspend.Milliseconds())
	cmd.str("subscription", expr)
	cmd.num("subVersion", 0)
	cmd.str("expressionType", "TAG")
	if r.MaxBytes > 0 {
		cmd.num("maxMsgBytes", int64(r.MaxBytes))
	}
}

// pullResult decodes a pull response (class PullMessageResponseHeader).
func pullResult(c *conn, h *header, body []byte) (PullResult, error) {
	switch PullStatus(h.code) {
	case Found, NoNewMessage, NoMatched, OffsetIllegal:
	default:
		return PullResult{}, &ResponseError{Code: h.code, Remark: h.remark, Addr: c.addr}
	}
	r := PullResult{Status: PullStatus(h.code), Remark: h.remark, Body: body, Generation: c.gen}
	for _, f := range []struct {
		name string
		to   *int64
	}{
		{"nextBeginOffset", &r.NextOffset},
		{"minOffset", &r.MinOffset},
		{"maxOffset", &r.MaxOffset},
		{"suggestWhichBrokerId", &r.SuggestBroker},
	} {
		n, err := h.ext.int(f.name)
		if err != nil {
			return PullResult{}, unknown(c.addr, err)
		}
		*f.to = n
	}
	return r, nil
}
