package registry

import (
	"context"
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

const (
	initialReadTimeout = 10 * time.Second // timeout for reading all notes while the store opens
	readRetryDelay     = time.Second      // delay after a failed pull
)

// readAllNotes reads all existing notes. It skips brokers that do not respond, so that the store
// can still open. Their notes are read later.
func (r *Registry) readAllNotes(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, initialReadTimeout)
	defer cancel()
	t := r.cluster.HoldTopic(r.topic, true)
	defer r.cluster.ReleaseTopic(t)
	switch err := r.cluster.UpdateTopic(ctx, t); {
	case errors.Is(err, remoting.ErrTopicNotExist):
		return // No node has registered anything yet.
	case err != nil:
		r.logReadFailure(err)
		return
	}
	for _, q := range t.Queues() {
		reader := &noteReader{registry: r, q: q}
		added, err := reader.readAll(ctx)
		// Stored sessions may have positions in any of these topics.
		r.cluster.Tasks.Go(func() { cluster.ForEachParallel(added, r.fetchRoute) })
		if err != nil {
			r.logReadFailure(err)
		} else {
			r.notes.setRead(q.Broker)
		}
		r.notes.readers[q.Key] = reader
	}
}

// startNoteReaders starts a reader for each registry queue that does not have one yet. It must not
// be called concurrently.
func (r *Registry) startNoteReaders() {
	t := r.cluster.KnownTopic(r.topic)
	if t == nil {
		return
	}
	reg := &r.notes
	for _, q := range t.Queues() {
		if _, ok := reg.tailed[q.Key]; ok {
			continue
		}
		reg.tailed[q.Key] = struct{}{}
		reader := reg.readers[q.Key]
		if reader == nil {
			reader = &noteReader{registry: r, q: q}
		}
		delete(reg.readers, q.Key)
		r.cluster.Tasks.Go(reader.run)
	}
}

// IsRegistered reports whether any node has registered the first-level topic f. Unless f is already
// known, it reads all notes to find out. If a broker does not respond, it assumes that f is
// registered.
func (r *Registry) IsRegistered(ctx context.Context, f string) bool {
	if (*r.firstTopics.Load())[f] != nil {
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
		if err := r.ReadNotes(ctx, q); err != nil && !q.Broker.IsRetired() {
			return true
		}
	}
	return (*r.firstTopics.Load())[f] != nil
}

// ReadNotes reads all notes in one queue of the registry.
func (r *Registry) ReadNotes(ctx context.Context, q *cluster.Queue) error {
	reader := &noteReader{registry: r, q: q}
	added, err := reader.readAll(ctx)
	for _, first := range added {
		// The background reader will no longer treat this topic as new, so its route has to be
		// fetched here.
		r.cluster.Tasks.Go(func() { r.findRegistered(first) })
	}
	return err
}

// noteReader reads one queue of the registry.
type noteReader struct {
	registry  *Registry
	q         *cluster.Queue
	next      int64
	down      bool   // whether the current broker outage has been logged
	rereading bool   // whether the queue is being reread from the beginning
	behind    bool   // whether it counts toward IsBehind
	conn      uint64 // connection generation of the last response; 0 before the first
}

// readAll reads up to the current end of the queue, and returns the first-level topics that were
// not known yet.
func (r *noteReader) readAll(ctx context.Context) (added []string, err error) {
	addr, err := r.q.MasterAddr()
	if err != nil {
		return nil, err
	}
	end, err := r.registry.cluster.Client.MaxOffset(ctx, addr, r.q.Name.Topic, r.q.Name.ID)
	if err != nil {
		return nil, err
	}
	for r.next < end {
		before := r.next
		more, err := r.step(ctx, 0)
		added = append(added, more...)
		if err != nil {
			return added, err
		}
		if r.next == before {
			break // There are no more messages, despite the end offset that the broker reported.
		}
	}
	return added, nil
}

// run tails the queue until the store closes.
func (r *noteReader) run() {
	for r.registry.cluster.Context.Err() == nil {
		hold := cluster.LongPollTimeout
		if r.rereading || r.behind {
			hold = 0
		}
		added, err := r.step(r.registry.cluster.Context, hold)
		for _, f := range added {
			r.registry.findRegistered(f)
		}
		r.noteResult(err)
		if err != nil && r.registry.cluster.Context.Err() == nil {
			if !r.down && !r.q.Broker.IsRetired() {
				r.registry.logReadFailure(err)
			}
			syncutil.Sleep(r.registry.cluster.Context, readRetryDelay)
		}
		r.down = err != nil
	}
}

// noteResult updates IsBehind after a pull. An error that may last forever does not count.
func (r *noteReader) noteResult(err error) {
	behind := r.rereading
	if err != nil {
		behind = r.q.Broker.Listed.Load() && !r.q.Broker.IsRetired() && !cluster.IsForbidden(err) && !cluster.IsMissing(err)
	}
	if behind && !r.behind {
		r.registry.notes.behind.Add(1)
	} else if r.behind && !behind {
		r.registry.notes.behind.Add(-1)
	}
	r.behind = behind
}

// IsBehind reports whether this node may have missed new first-level topics because of an outage.
func (r *Registry) IsBehind() bool { return r.notes.behind.Load() > 0 }

// restart rereads the queue from the beginning, because the broker may have lost or replaced its
// contents. This node then rewrites any notes that it does not find.
func (r *noteReader) restart() {
	r.next, r.rereading = 0, true
	r.registry.markNotesLost(r.q)
}

// findRegistered fetches the route for a first-level topic that another node has registered.
func (r *Registry) findRegistered(f string) {
	r.fetchRoute(f)
	r.opts.Changed(f)
}

func (r *Registry) fetchRoute(f string) {
	ctx, cancel := context.WithTimeout(r.cluster.Context, cluster.LookupTimeout)
	defer cancel()
	if _, err := r.cluster.FetchTopic(ctx, f); err != nil && !errors.Is(err, remoting.ErrTopicNotExist) {
		r.cluster.LogRefreshFailure(err) // The cluster keeps polling for the topic.
	}
}

// step performs one pull, and returns the first-level topics that were not known yet.
func (r *noteReader) step(ctx context.Context, hold time.Duration) (added []string, err error) {
	res, err := r.registry.cluster.AwaitPull(ctx, r.q, r.registry.cluster.StartPull(r.q, r.next, cluster.MaxPullMessages, hold))
	if err != nil {
		return nil, err
	}
	again := r.conn != 0 && r.conn != res.Generation
	r.conn = res.Generation
	outcome, next := res.Outcome(r.next)
	switch {
	case again, outcome == remoting.Truncated:
		r.restart() // Rereading is cheap, because there are few notes.
	case outcome == remoting.Messages:
		added = r.applyNotes(res.Body)
		r.next = max(next, r.next+1)
	case outcome == remoting.Missing:
		r.next = next
	case outcome == remoting.Unclear && hold > 0:
		syncutil.Sleep(ctx, readRetryDelay)
	case r.rereading && outcome == remoting.CaughtUp:
		r.rereading = false
		r.registry.RenewNow() // Rewrite the notes that were not found again.
	}
	return added, nil
}

// applyNotes applies the notes in a pull response, and counts the messages that are not valid
// notes. It returns the first-level topics that were not known yet.
func (r *noteReader) applyNotes(body []byte) (added []string) {
	entries := map[string]entry{}
	for len(body) > 0 {
		m, rest, err := message.Decode(body)
		body = rest
		if err == nil {
			err = m.CheckCRC()
		}
		if err != nil || !r.applyNote(&m, entries) {
			r.registry.stats.NotRegistered.Add(1)
		}
	}
	return r.registry.addFirstTopics(entries)
}

// applyNote applies one note and reports whether the message was a valid note. If the note
// registers a first-level topic, applyNote only adds the topic to the entries map.
func (r *noteReader) applyNote(m *message.Message, entries map[string]entry) bool {
	t := r.registry
	tag, _ := message.Property(m.Properties, "TAGS")
	if string(tag) != firstLevelTag {
		read := t.notes.handlers[string(tag)]
		return read != nil && read(Note{queue: r.q, Body: m.Body, StoredAt: m.StoreTimestamp, Generation: r.conn})
	}
	f := string(m.Body)
	if !codec.LegalPercentTopic(f) || len(*t.firstTopics.Load())+len(entries) >= maxKnownFirstTopics {
		return false
	}
	entries[f] = entry{at: m.StoreTimestamp, queue: r.q.Key}
	return true
}

// logReadFailure logs that the registry cannot be read.
func (r *Registry) logReadFailure(err error) {
	if cluster.IsForbidden(err) {
		if !r.notes.warnedReadDenied.Swap(true) {
			r.cluster.Log.Warn("not allowed to read the registry of first-level topics", "topic", r.topic,
				"group", r.cluster.Group(), "err", err,
				"hint", "allow the account to read the topic; until then, filters that begin with + or # match only "+
					"staticFirstTopics and topics that this node has published to")
		}
		return
	}
	r.cluster.Log.Warn("failed to read the registry of first-level topics from a broker", "topic", r.topic, "err", err,
		"hint", "until it responds, filters that begin with + or # miss first-level topics that are newly registered on it")
}

// ReadNotesOnce reads the notes on a broker, unless this node has already done so. After the first
// read, the background reader picks up newer notes.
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
