package sessions

import (
	"context"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/queuelog"
)

// Change appends to the changelog; see store.Store.
func (k *Keeper) Change(c *store.Change, done store.Completion, token uint64) {
	switch {
	case c.Kind == store.Remove || c.Kind == store.Connect && c.Clean:
		k.receipts.forgetClient(c.Client)
	case c.Kind == store.Release:
		k.receipts.noteRelease(c.Client, c.PacketID)
	}
	k.changelog.Change(c, done, token)
}

// Load returns a session; see store.Store. It asks RocketMQ nothing: SentUpTo is complete when Connect returns the session.
func (k *Keeper) Load(client string) (*store.Session, error) {
	k.receipts.noteLoading(client)
	sess, err := k.changelog.Load(client)
	if err != nil || sess == nil {
		return sess, err
	}
	k.takeReceipts(sess)
	return sess, nil
}

// Connect makes this process the owner of a client id; see store.Store.
func (k *Keeper) Connect(c *store.Change) (*store.Session, error) {
	if c.Clean {
		k.receipts.forgetClient(c.Client)
	}
	k.receipts.noteLoading(c.Client)
	old, err := k.changelog.Connect(c)
	if err != nil {
		return nil, err
	}
	if old == nil {
		k.receipts.forgetClient(c.Client)
		return nil, nil
	}
	k.takeReceipts(old)
	switch {
	case old.Torn: // another node served it, until a moment ago
		old.SentUpTo = k.findPlaces(old, k.logs.FindEnd)
	case old.Connected && k.shared == nil: // this node did, before it was started
		old.SentUpTo = k.findPlaces(old, k.findOpened)
	}
	return old, nil
}

// takeReceipts moves the receipts of a session to k.receipts.
func (k *Keeper) takeReceipts(sess *store.Session) {
	k.receipts.setPending(sess.Client, sess.Pending)
	sess.Pending = nil
}

// findOpened returns where a queue ended when this process first looked.
func (k *Keeper) findOpened(ctx context.Context, q *queuelog.Log) (int64, error) {
	err := k.logs.EnsureCurrent(ctx, q)
	return q.Offsets.OpenedAt(), err
}

// findPlaces returns a position in each queue of a session, below which everything may have been sent before. In a queue that is out of reach it is store.UnknownEnd. Queues that no
// position of the session names count too: their topic was created after it had subscribed.
func (k *Keeper) findPlaces(sess *store.Session, place func(context.Context, *queuelog.Log) (int64, error)) []store.Position {
	var v []store.Position
	at := map[store.Queue]bool{}
	ctx, cancel := k.cluster.AskContext()
	defer cancel()
	add := func(key store.Queue) {
		if at[key] {
			return
		}
		at[key] = true
		end := store.Position{Queue: key, Offset: store.UnknownEnd}
		if q := k.logs.KnownLog(key); q != nil {
			if offset, err := place(ctx, q); err == nil {
				end.Offset = offset
			}
		}
		v = append(v, end)
	}
	for _, t := range k.findTopics(sess.Subscriptions) {
		r := k.cluster.KnownTopic(t)
		if r == nil { // since the start nobody has asked for it
			var err error
			if r, err = k.cluster.FetchTopic(ctx, t); err != nil {
				continue
			}
		}
		for _, q := range k.logs.LogsOf(r) {
			add(q.Key)
		}
	}
	for _, p := range sess.Cursor { // of topics that are no longer subscribed to
		add(p.Queue)
	}
	return v
}

// findTopics lists the RocketMQ topics that can have messages for a session.
func (k *Keeper) findTopics(subs []store.Subscription) []string {
	var list []string
	for i := range subs {
		if _, filter, _, err := topic.ParseShare(subs[i].Filter); err == nil {
			list = append(list, k.registry.TopicsOf(filter)...)
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}
