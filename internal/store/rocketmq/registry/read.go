package registry

import (
	"context"
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

const (
	registryPatient = 10 * time.Second // for all notes, when the store opens
	registryRetry   = time.Second      // after a pull that failed
)

// readAllNotes reads the notes that there are. The store opens without those of brokers that do not answer; they come
// later.
func (r *Registry) readAllNotes(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, registryPatient)
	defer cancel()
	t := r.cluster.HoldTopic(r.topic, true)
	defer r.cluster.ReleaseTopic(t)
	switch err := r.cluster.UpdateTopic(ctx, t); {
	case errors.Is(err, remoting.ErrTopicNotExist):
		return // no node has registered anything yet
	case err != nil:
		r.registryFailed(err)
		return
	}
	for _, q := range t.Queues() {
		reader := &noteReader{t: r, q: q}
		if _, err := reader.readAll(ctx); err != nil {
			r.registryFailed(err)
		} else {
			r.notes.setRead(q.Broker)
		}
		r.notes.readers[q.Key] = reader
	}
}

// followNotes starts to read the queues of the registry that are new. One goroutine calls it at a time.
func (r *Registry) followNotes() {
	t := r.cluster.KnownTopic(r.topic)
	if t == nil {
		return
	}
	reg := &r.notes
	for _, q := range t.Queues() {
		if _, ok := reg.following[q.Key]; ok {
			continue
		}
		reg.following[q.Key] = struct{}{}
		reader := reg.readers[q.Key]
		if reader == nil {
			reader = &noteReader{t: r, q: q}
		}
		delete(reg.readers, q.Key)
		r.cluster.Tasks.Go(reader.follow)
	}
}

// IsRegistered reports whether any node has registered a first level. It reads all notes for that, and returns true if
// a broker does not answer.
func (r *Registry) IsRegistered(ctx context.Context, f string) bool {
	if (*r.firsts.Load())[f] != nil {
		return true
	}
	t := r.cluster.HoldTopic(r.topic, true)
	defer r.cluster.ReleaseTopic(t)
	switch err := r.cluster.UpdateTopic(ctx, t); {
	case errors.Is(err, remoting.ErrTopicNotExist):
		return false
	case err != nil:
		return true
	}
	for _, q := range t.Queues() {
		if err := r.ReadNotes(ctx, q); err != nil {
			return true
		}
	}
	return (*r.firsts.Load())[f] != nil
}

// ReadNotes reads all notes in a queue of the registry.
func (r *Registry) ReadNotes(ctx context.Context, q *cluster.Queue) error {
	reader := &noteReader{t: r, q: q}
	fresh, err := reader.readAll(ctx)
	for _, first := range fresh {
		r.cluster.Tasks.Go(func() { r.findRegistered(first) }) // noteReader.follow does not see them as new any more
	}
	return err
}

// noteReader reads one queue of the registry.
type noteReader struct {
	t    *Registry
	q    *cluster.Queue
	next int64
	down bool   // the log says that the broker does not answer
	anew bool   // the queue is read from its beginning again
	conn uint64 // generation of the last answer's connection; 0: none came
}

// readAll reads up to the present end of the queue. It returns first levels that were not known.
func (r *noteReader) readAll(ctx context.Context) (fresh []string, err error) {
	end, err := r.t.cluster.Client.MaxOffset(ctx, r.q.Broker.Addr(), r.q.Name.Topic, r.q.Name.ID)
	if err != nil {
		return nil, err
	}
	for r.next < end {
		before := r.next
		more, err := r.step(ctx, 0)
		if fresh = append(fresh, more...); err != nil {
			return fresh, err
		}
		if r.next == before {
			break // there is nothing more, whatever the broker said about the end
		}
	}
	return fresh, nil
}

// follow reads until the store closes.
func (r *noteReader) follow() {
	for r.t.cluster.Context.Err() == nil {
		hold := cluster.PullHold
		if r.anew {
			hold = 0
		}
		fresh, err := r.step(r.t.cluster.Context, hold)
		for _, f := range fresh {
			r.t.findRegistered(f)
		}
		if err != nil && r.t.cluster.Context.Err() == nil {
			if !r.down {
				r.t.registryFailed(err)
			}
			cluster.Pause(r.t.cluster.Context, registryRetry)
		}
		r.down = err != nil
	}
}

// readAnew reads the queue from its beginning again, because it may be another one than before. This node writes again
// what it does not find there.
func (r *noteReader) readAnew() {
	r.next, r.anew = 0, true
	r.t.noteLost(r.q)
}

// findRegistered looks for the topic of a first level that another node has registered.
func (r *Registry) findRegistered(f string) {
	ctx, cancel := context.WithTimeout(r.cluster.Context, cluster.LookTimeout)
	defer cancel()
	if _, err := r.cluster.FetchTopic(ctx, f); err != nil && !errors.Is(err, remoting.ErrTopicNotExist) {
		r.cluster.LogNameServersAway(err) // the cluster goes on looking for it
	}
	r.opts.Changed(f)
}

// step pulls once. It returns first levels that were not known.
func (r *noteReader) step(ctx context.Context, hold time.Duration) (fresh []string, err error) {
	res, err := r.t.cluster.AwaitPull(ctx, r.q, r.t.cluster.StartPull(r.q, r.next, cluster.PullMost, hold))
	if err != nil {
		return nil, err
	}
	again := r.conn != 0 && r.conn != res.Generation
	r.conn = res.Generation
	outcome, next := res.Outcome(r.next)
	switch {
	case again, outcome == remoting.Truncated:
		r.readAnew() // there are few notes
	case outcome == remoting.Messages:
		fresh = r.takeNotes(res.Body)
		r.next = max(next, r.next+1)
	case outcome == remoting.Missing:
		r.next = next
	case outcome == remoting.Unclear && hold > 0:
		cluster.Pause(ctx, registryRetry)
	case r.anew && outcome == remoting.Caught:
		r.anew = false
		r.t.RenewNow() // notes that were not found again
	}
	return fresh, nil
}

// takeNotes takes the notes of an answer, and counts messages that are none.
func (r *noteReader) takeNotes(body []byte) (fresh []string) {
	entries := map[string]entry{}
	for len(body) > 0 {
		m, rest, err := message.Decode(body)
		body = rest
		if err == nil {
			err = m.CheckCRC()
		}
		if err != nil || !r.takeNote(&m, entries) {
			r.t.stats.NotRegistered.Add(1)
		}
	}
	return r.t.addFirsts(entries)
}

// takeNote takes one note, or returns false if it is none. First levels go into entries.
func (r *noteReader) takeNote(m *message.Message, entries map[string]entry) bool {
	t := r.t
	tag, _ := message.Property(m.Properties, "TAGS")
	if string(tag) != firstLevelTag {
		read := t.notes.on[string(tag)]
		return read != nil && read(Note{queue: r.q, Body: m.Body, StoredAt: m.StoreTimestamp, Generation: r.conn})
	}
	f := string(m.Body)
	if !codec.LegalTopic(f) || len(*t.firsts.Load())+len(entries) >= maxFirsts {
		return false
	}
	entries[f] = entry{at: m.StoreTimestamp, queue: r.q.Key}
	return true
}

// registryFailed logs that notes cannot be read.
func (r *Registry) registryFailed(err error) {
	if cluster.IsForbidden(err) {
		if !r.notes.deaf.Swap(true) {
			r.cluster.Log.Warn("registered first levels cannot be read", "topic", r.topic, "group", cluster.PullGroup, "err", err,
				"hint", "give the account the right to read the topic; until then filters that begin with + or # find only static first topics, and what this node has published to")
		}
		return
	}
	r.cluster.Log.Warn("registered first levels are not read from a broker", "topic", r.topic, "err", err,
		"hint", "filters that begin with + or # do not find new ones of it until it answers")
}

// ReadNotesOnce reads the notes on a broker, unless this node has read them before: then later ones come by themselves.
func (r *Registry) ReadNotesOnce(ctx context.Context, of *cluster.Broker) error {
	q := r.QueueOn(of)
	if q == nil || r.notes.wasRead(of) {
		return nil
	}
	if err := r.ReadNotes(ctx, q); err != nil && !cluster.IsForbidden(err) {
		return r.cluster.ReadError(q, err)
	}
	r.notes.setRead(of)
	return nil
}
