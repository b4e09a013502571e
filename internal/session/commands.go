package session

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/session/receipt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// commands follows the messages of the API whose publishers want to know what became of them. For
// any other message, it costs one comparison (receipt.IsMarked).
type commands struct {
	receipts receipt.Writer
	watches  sync.Map // store.Record.Origin -> *sendWatch; one for each waiting request
}

// CommandStats are the counters of requests and receipts. Package admin counts the requests.
type CommandStats struct {
	RequestsWaiting, RequestsRefused, ReceiptsDropped atomic.Int64
}

type sendWatch struct {
	client string
	// sent covers the client itself, and the subscribers that are known to forward messages.
	sent, sentToOthers atomic.Bool
}

// Now returns the time by which messages expire.
func (m *Manager) Now() time.Time { return m.opts.Now() }

// Clock converts between store time and wall time.
func (m *Manager) Clock() *store.Clock { return m.opts.Clock }

// WatchSends finds out whether this node sends an expiring message on a path that may lead to a
// client, or to anyone if client is empty. origin comes from receipt.NewOrigin. If mayHaveSent is
// false after the message has expired, the client never gets it. The caller must call stop.
//
// Any subscriber may be a gateway. Only a client that has the same session here from start to end
// is assumed not to be behind one.
func (m *Manager) WatchSends(origin uint64, client string) (mayHaveSent func() bool, stop func()) {
	w, hasKeptSession := &sendWatch{client: client}, m.watchSession(client)
	m.commands.watches.Store(origin, w)
	mayHaveSent = func() bool { return w.sent.Load() || (w.sentToOthers.Load() && !hasKeptSession()) }
	return mayHaveSent, func() { m.commands.watches.Delete(origin) }
}

// watchSession returns a function that reports whether it is certain that a client has had one and
// the same session since this call.
func (m *Manager) watchSession(client string) (hasKept func() bool) {
	if c := m.Client(client); c != nil {
		return c.isLive
	}
	created, existed := m.findCreationTime(client)
	return func() bool {
		latest, exists := m.findCreationTime(client)
		return existed && exists && latest == created
	}
}

func (m *Manager) findCreationTime(client string) (created int64, found bool) {
	if client == "" {
		return 0, false
	}
	s, err := m.opts.Store.Load(client)
	if err != nil || s == nil || m.isExpired(s) {
		return 0, false
	}
	return s.Created, true
}

// FlushReceipts waits until this node has stored the receipts for the acknowledgments that it has
// received so far, or until ctx is done.
func (m *Manager) FlushReceipts(ctx context.Context) { m.commands.receipts.Flush(ctx) }

// noteSending must precede the last check of a marked message's expiry. A request that has timed
// out then either sees the note, or can rely on that check to stop the message.
func (out *sender) noteSending(rec *store.Record) {
	if found, ok := out.env.commands.watches.Load(rec.Origin); ok && !out.isExpired(rec) {
		if w := found.(*sendWatch); w.client == "" || w.client == out.id || out.isForwarderLocked() {
			w.sent.Store(true)
		} else {
			w.sentToOthers.Store(true)
		}
	}
}

// isForwarderLocked reports whether the subscriber is a consumer or looks like a bridge. MQTT 5 has
// no flag for bridges, but it has two subscription options for them, which the MQTT 3 flag implies.
func (out *sender) isForwarderLocked() bool {
	return out.consumer() != nil ||
		slices.ContainsFunc(out.subs.all, func(s *subscription) bool { return s.NoLocal || s.RetainAsPublished })
}

// expectReceiptLocked makes the acknowledgment of a packet ID write a receipt, if rec asks for one.
// A consumer writes none, because it also acknowledges the messages that it drops. Neither
// does the delivery of a retained message, whose record may lack its publisher.
func (out *sender) expectReceiptLocked(rec *store.Record, id uint16) {
	e := out.window.Get(id)
	if e == nil || e.At != rec.Position || e.Retained || out.consumer() != nil {
		return
	}
	e.Receipt = receipt.IDOf(rec.Origin)
	if e.Receipt != (receipt.ID{}) && out.env.opts.Store.Clustered() {
		out.env.commands.receipts.Add(e.Receipt, out.id, receipt.Sent)
	}
}

// writeReceiptLocked records the client's PUBACK or PUBREC for e, at most once.
func (out *sender) writeReceiptLocked(e *inflight.Entry, code mqtt.ReasonCode) {
	if e.Receipt == (receipt.ID{}) {
		return
	}
	kind := receipt.Acknowledged
	if code >= mqtt.UnspecifiedError {
		kind = receipt.Refused
	}
	out.env.commands.receipts.Add(e.Receipt, out.id, kind)
	e.Receipt = receipt.ID{}
}

// writeReceipt handles a PUBACK whose reason code a batch would lose, or a PUBREC.
func (out *sender) writeReceipt(a *mqtt.Ack) {
	out.mu.Lock()
	defer out.mu.Unlock()
	if e := out.window.Get(a.PacketID); e != nil && (e.QoS == 2) == (a.Type == mqtt.PUBREC) && out.isAnswerLocked(a.Type, e) {
		out.writeReceiptLocked(e, a.Code)
	}
}
