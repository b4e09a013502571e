package sessions

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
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
// after the session subscribed.
func (k *Keeper) findSentUpTo(sess *store.Session) []store.Position {
	var v []store.Position
	at := map[store.Queue]bool{}
	ctx, cancel := k.cluster.QueryContext()
	defer cancel()
	add := func(key store.Queue) {
		if at[key] {
			return
		}
		at[key] = true
		end := store.Position{Queue: key, Offset: store.UnknownEnd}
		if q := k.logs.KnownLog(key); q != nil {
			if offset, err := k.logs.FindEnd(ctx, q); err == nil {
				end.Offset = offset
			}
		}
		v = append(v, end)
	}
	for _, t := range k.findTopics(sess.Subscriptions) {
		r := k.cluster.KnownTopic(t)
		if r == nil { // This process has not fetched the topic's route yet.
			var err error
			r, err = k.cluster.FetchTopicOnce(ctx, t)
			if err != nil {
				continue
			}
		}
		for _, q := range k.logs.LogsOf(r) {
			add(q.Key)
		}
	}
	// Include the queues that no route lists at the moment.
	for _, p := range sess.Cursor {
		add(p.Queue)
	}
	return v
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
