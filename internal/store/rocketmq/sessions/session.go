package sessions

import (
	"context"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
)

// Change appends a change to the session log; see store.Store.
func (k *Keeper) Change(c *store.Change, done store.Completion, token uint64) {
	switch {
	case c.Kind == store.Remove || (c.Kind == store.Connect && c.Clean):
		k.intents.forgetClient(c.Client)
	case c.Kind == store.Release:
		k.intents.noteRelease(c.Client, c.PacketID)
	}
	k.sessionLog.Change(c, done, token)
}

// Load returns a stored session; see store.Store. It sends no request to RocketMQ, so SentUpTo is
// complete only in the session that Connect returns.
func (k *Keeper) Load(client string) (*store.Session, error) {
	k.intents.noteLoading(client)
	sess, err := k.sessionLog.Load(client)
	if err != nil || sess == nil {
		return sess, err
	}
	k.takeIntents(sess)
	return sess, nil
}

// ConnectedAs implements store.Owners.
func (k *Keeper) ConnectedAs(client string) (principal string, connected bool, err error) {
	return k.sessionLog.ConnectedAs(client)
}

var _ store.Owners = (*Keeper)(nil)

// Connect makes this node the owner of a client ID; see store.Store.
func (k *Keeper) Connect(c *store.Change) (*store.Session, error) {
	if c.Clean {
		k.intents.forgetClient(c.Client)
	}
	k.intents.noteLoading(c.Client)
	old, err := k.sessionLog.Connect(c)
	if err != nil {
		return nil, err
	}
	if old == nil {
		k.intents.forgetClient(c.Client)
		return nil, nil
	}
	k.takeIntents(old)
	if old.UncleanDisconnect { // Another node was serving the session until a moment ago.
		k.dropForeignPositions(old)
		old.SentUpTo = k.findSentUpTo(old)
	}
	return old, nil
}

// supersede gives up the unfinished publishes of a client for which another node now acts.
func (k *Keeper) supersede(client string) {
	k.intents.forgetClient(client)
	k.producer.Supersede(xxhash.Sum64String(client)) // store.Message.Origin
}

// takeIntents moves the pending intents of a session to k.intents.
func (k *Keeper) takeIntents(sess *store.Session) {
	k.intents.setPending(sess.Client, sess.Pending)
	sess.Pending = nil
}

// dropForeignPositions removes the session's positions in topics that it does not subscribe to.
// They come from its node's checkpoint, which covers the topics of all clients. The session would
// otherwise scan those topics for p2p messages, at this and every later CONNECT.
func (k *Keeper) dropForeignPositions(sess *store.Session) {
	all := k.registry.TopicsOf("#") // first, because topics may be added concurrently
	slices.Sort(all)
	own := k.findTopics(sess.Subscriptions)
	sess.Cursor = slices.DeleteFunc(sess.Cursor, func(p store.Position) bool {
		q := k.cluster.FindQueue(p.Queue)
		if q == nil {
			return false
		}
		_, registered := slices.BinarySearch(all, q.Name.Topic)
		_, subscribed := slices.BinarySearch(own, q.Name.Topic)
		return registered && !subscribed
	})
}

// findSentUpTo returns, for each queue of a session, the position below which messages may already
// have been sent to the client. For an unreachable queue the offset is store.UnknownEnd. It
// includes queues in which the session has no position, because their topic may have been created
// after the session subscribed. Only a route names such a queue, so it is left out if this node has
// never seen it in a route.
func (k *Keeper) findSentUpTo(sess *store.Session) []store.Position {
	ctx, cancel := k.cluster.QueryContext()
	defer cancel()

	// The previous node left no record of what it sent last, so only the ends are a safe bound.
	var ends []store.Position
	seen := map[store.Queue]bool{}
	add := func(key store.Queue) {
		if !seen[key] {
			seen[key] = true
			ends = append(ends, store.Position{Queue: key})
		}
	}

	for _, name := range k.findTopics(sess.Subscriptions) {
		for _, q := range k.findLogs(ctx, name) {
			add(q.Key)
		}
	}
	// Include the queues that no route lists at the moment. Until the session has recorded progress
	// in a queue, only the start of a subscription names it.
	for _, p := range sess.Cursor {
		add(p.Queue)
	}
	for i := range sess.Subscriptions {
		for _, p := range sess.Subscriptions[i].Start {
			add(p.Queue)
		}
	}

	// After a node has crashed, the CONNECT of each of its clients waits for these requests.
	pending := make([]*store.Position, len(ends))
	for i := range ends {
		pending[i] = &ends[i]
	}
	cluster.ForEachParallel(pending, func(end *store.Position) { end.Offset = k.findEnd(ctx, end.Queue) })
	return ends
}

// findLogs returns the queues of a RocketMQ topic, or none if its route cannot be fetched.
func (k *Keeper) findLogs(ctx context.Context, name string) []*logical.Log {
	if t := k.cluster.KnownTopic(name); t != nil {
		return k.logs.LogsOf(t)
	}
	t, err := k.cluster.FetchTopicOnce(ctx, name)
	if err != nil {
		return nil
	}
	return k.logs.LogsOf(t)
}

// findEnd returns the end offset of a queue, or store.UnknownEnd if the queue is unreachable.
func (k *Keeper) findEnd(ctx context.Context, key store.Queue) int64 {
	q := k.logs.KnownLog(key)
	if q == nil {
		return store.UnknownEnd
	}
	end, err := k.logs.FindEnd(ctx, q)
	if err != nil {
		return store.UnknownEnd
	}
	return end
}

// findTopics returns the RocketMQ topics that may contain messages for the subscriptions.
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
