package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/receipt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	receiptSearchTime = 10 * time.Second
	// receiptLag is how long to wait before a second attempt. RocketMQ makes a message readable a
	// moment after it has stored it, and a receipt can trail the state of its session.
	receiptLag = 250 * time.Millisecond
)

// The values of Receipt.State.
const (
	ReceiptPending      = "pending"
	ReceiptInFlight     = "inflight"
	ReceiptAcknowledged = "acknowledged"
	ReceiptUnknown      = "unknown"
)

// Receipt says whether a client has acknowledged a message.
type Receipt struct {
	State  string `json:"state" enum:"pending,inflight,acknowledged,unknown" doc:"pending: the message waits in the log for the client. inflight: it has been sent, and the broker has no acknowledgment. acknowledged: the client has sent PUBACK or PUBREC. unknown: none of these can be shown."`
	Reason string `json:"reason,omitempty" doc:"Why the state is unknown. The wording may change."`
}

// position is the content of Published.Position. It begins like Seen.ID. The other fields are set
// only for a message with receipts.
type position struct {
	store.Position
	origin uint64
	time   int64 // Unix milliseconds; no receipt is older
}

const positionFormat = logIDFormat + "-%x-%x"

func (p position) String() string {
	if p.origin == 0 {
		return logID(p.Position)
	}
	return fmt.Sprintf(positionFormat, uint64(p.Queue), p.Offset, p.origin, p.time)
}

func parsePosition(text string) (p position, err error) {
	// An error leaves fields unset, which the comparison notices.
	_, _ = fmt.Sscanf(text, positionFormat, &p.Queue, &p.Offset, &p.origin, &p.time)
	if p.String() != text || p.Offset < 0 || p.time < 0 || (p.origin != 0 && receipt.IDOf(p.origin) == (receipt.ID{})) {
		return p, &Error{
			Kind: Invalid, Title: "invalid position", Detail: fmt.Sprintf("%.100q", text),
			Hint: "pass the position that the publish returned",
		}
	}
	return p, nil
}

// Receipt says whether a client has acknowledged the message at a Published.Position.
func (a *Admin) Receipt(ctx context.Context, client, at string) (Receipt, error) {
	p, err := parsePosition(at)
	if err != nil {
		return Receipt{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, receiptSearchTime)
	defer cancel()
	r, err := a.findReceipt(ctx, client, p)
	if (err != nil || r.State == ReceiptUnknown) && !a.cluster.IsStandalone() && syncutil.Sleep(ctx, receiptLag) {
		r, err = a.findReceipt(ctx, client, p)
	}
	if err != nil {
		return Receipt{}, storeError(err)
	}
	return r, nil
}

// findReceipt examines the session before the receipts, because an acknowledgment moves from the
// one to the other.
func (a *Admin) findReceipt(ctx context.Context, client string, p position) (Receipt, error) {
	var standing session.Standing
	rec, stored, err := a.recordAt(p)
	if stored {
		standing, err = a.opts.Sessions.StandingOf(client, &rec)
	}
	if standing == session.Changing && syncutil.Sleep(ctx, receiptLag) {
		standing, err = a.opts.Sessions.StandingOf(client, &rec)
	}
	kind, searchErr := a.searchReceipts(ctx, client, p)
	unknown := func(reason string) (Receipt, error) { return Receipt{ReceiptUnknown, reason}, nil }
	switch expired := rec.Expires != 0 && a.opts.Sessions.Now().UnixMilli() > rec.Expires; {
	case kind == receipt.Acknowledged:
		return Receipt{State: ReceiptAcknowledged}, nil
	case err != nil || searchErr != nil:
		return Receipt{}, cmp.Or(err, searchErr)
	case kind == receipt.Refused:
		return unknown("the client has answered with an error code")
	case !stored:
		return unknown("the log has no such message, or no longer has it")
	case standing == session.InFlight, standing == session.Elsewhere && kind == receipt.Sent:
		return Receipt{State: ReceiptInFlight}, nil
	case standing == session.Due, standing == session.Elsewhere && p.origin != 0 && !expired:
		return Receipt{State: ReceiptPending}, nil
	case standing == session.Expired:
		return unknown("the message has expired while it was pending")
	case standing == session.InDoubt:
		return unknown("a node has failed, and may have sent the message; the session still holds it")
	case standing == session.Changing:
		return unknown("the client is connecting or disconnecting")
	case p.origin == 0:
		return unknown("acknowledgments are recorded only for a message that was published with the option receipt")
	case kind == receipt.Sent:
		return unknown("the message was sent, but no acknowledgment is recorded")
	case standing == session.NoSession:
		return unknown("no acknowledgment is recorded, and the client has no persistent session")
	}
	return unknown("no acknowledgment is recorded, and the session does not wait for the message")
}

// recordAt returns the message at p, unless it is gone or another message has taken its place.
func (a *Admin) recordAt(p position) (rec store.Record, found bool, err error) {
	if a.cluster.IsStandalone() != (p.Queue == 0) { // the position is from the other kind of store
		return rec, false, nil
	}
	rec, err = a.opts.Store.Get(p.Position)
	// The embedded log reports an offset that holds no message as corrupt.
	if errors.Is(err, store.ErrExpired) || errors.Is(err, store.ErrCorrupt) {
		return rec, false, nil
	}
	return rec, err == nil && (p.origin == 0 || p.origin == rec.Origin), err
}

// searchReceipts returns the highest kind among a client's receipts for a message. After an error,
// a higher one may exist.
func (a *Admin) searchReceipts(ctx context.Context, client string, p position) (kind receipt.Kind, err error) {
	if p.origin == 0 {
		return receipt.None, nil
	}
	a.opts.Sessions.FlushReceipts(ctx)
	name := receipt.Topic(receipt.IDOf(p.origin), client)
	ends, err := a.opts.Store.Watch(name)
	if err != nil {
		return receipt.None, err
	}
	defer a.opts.Store.Unwatch(name)
	if cursor.AnyUnavailable(a.opts.Store, a.opts.Store.Queues(name), ends) {
		err = store.ErrUnavailable
	}
	query := &store.Query{Filters: []string{name}, Match: func(topic string) bool { return topic == name }}
	for i := 0; i < len(ends) && kind != receipt.Acknowledged; i++ {
		found, failed := a.searchQueue(ctx, query, p.time-store.ClockSkew, ends[i])
		kind, err = max(kind, found), cmp.Or(err, failed)
	}
	return kind, err
}

// searchQueue is searchReceipts for the part of one queue between a time and an offset.
func (a *Admin) searchQueue(ctx context.Context, query *store.Query, since int64, end store.Position) (kind receipt.Kind, err error) {
	from := end
	from.Offset, err = a.opts.Store.At(end.Queue, since)
	if err != nil {
		return receipt.None, err
	}

	scan := store.Scan{Log: a.opts.Store, Query: query, From: from, To: end.Offset, StallTimeout: store.LongStallTimeout}
	for rec, err := range scan.Records(ctx) {
		if err != nil {
			return kind, err
		}
		kind = max(kind, receipt.KindOf(rec))
		if kind == receipt.Acknowledged {
			break
		}
	}
	return kind, nil
}
