package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// Two logs of this project are topics with queues that never change: the sessions' changelog and the log of retained
// messages. The hash of a client id names its queue (changelog.QueueOf), that of a topic another one
// (retained.QueueOf). So brokers that join later, or queues that somebody adds, must not count. A note in the registry,
// the layout, lists the queues that the topic had when it was made.
//
// Nodes that start at once may write different layouts. So a node first writes a proposal. The first proposal counts of
// the first broker, by name, that has any. Whoever has found that out writes it to all brokers as settled, and what is
// settled counts wherever it is read.
const (
	QueuesOfLogs = 8 // on each broker that there is when such a topic is made

	layoutTag = "MQTT_SYS_LAYOUT"

	layoutPatient = 6 * time.Second // to find the queues of a log, or to make its topic
)

// layout is the body of a note with layoutTag.
type layout struct {
	Topic   string   `json:"topic"`
	Queues  []string `json:"queues"` // broker/id
	Settled bool     `json:"settled,omitempty"`
}

// add appends a queue.
func (l *layout) add(name cluster.QueueName) {
	l.Queues = append(l.Queues, name.Broker+"/"+strconv.Itoa(int(name.ID)))
}

// names returns the queues.
func (l *layout) names() ([]cluster.QueueName, error) {
	var all []cluster.QueueName
	for _, s := range l.Queues {
		broker, number, ok := strings.Cut(s, "/")
		id, err := strconv.ParseUint(number, 10, 16)
		if !ok || err != nil {
			return nil, fmt.Errorf("the registry says that topic %s has queue %q", l.Topic, s)
		}
		all = append(all, cluster.QueueName{Topic: l.Topic, Broker: broker, ID: int32(id)})
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("the registry says that topic %s has no queues", l.Topic)
	}
	return all, nil
}

// LayoutOf returns the queues of a log. If there is no layout yet, it makes the topic and writes one.
func (r *Registry) LayoutOf(ctx context.Context, topic string) ([]cluster.QueueName, error) {
	ctx, cancel := context.WithTimeout(ctx, layoutPatient) // whoever opens the store logs what it waits for, and tries again
	defer cancel()
	l, err := r.readLayout(ctx, topic)
	if err == nil && l == nil {
		if err = r.proposeLayout(ctx, topic); err == nil {
			l, err = r.readLayout(ctx, topic)
		}
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("the queues of topic %s: %w", topic, err)
	case l == nil:
		return nil, fmt.Errorf("topic %s does not keep what is written to it", r.topic)
	case !l.Settled:
		l.Settled = true
		if err := r.writeLayout(ctx, l, 1); err != nil {
			return nil, err
		}
		// RocketMQ may have lost its data a moment ago. Then running nodes write the layout again that they use, and
		// theirs may be the first.
		if first, err := r.readLayout(ctx, topic); err == nil && first != nil {
			l = first
		}
	}
	names, err := l.names()
	if err != nil {
		return nil, err
	}
	r.logs = slices.DeleteFunc(r.logs, func(known layout) bool { return known.Topic == topic })
	r.logs = append(r.logs, *l)
	return names, r.makeReplaced(ctx, names)
}

// readLayout reads the layout of a topic; nil: there is none. It needs the answers of all brokers, unless one has a
// settled layout.
func (r *Registry) readLayout(ctx context.Context, topic string) (*layout, error) {
	t, err := r.cluster.FetchTopic(ctx, r.topic)
	if errors.Is(err, remoting.ErrTopicNotExist) && len(t.Queues()) == 0 {
		return nil, nil
	}
	if err != nil && len(t.Queues()) == 0 {
		return nil, err
	}
	var (
		proposal *layout
		silent   error
	)
	for _, q := range t.Queues() { // sorted by broker name
		first, err := r.layoutsOf(ctx, q, topic)
		switch {
		case err != nil:
			silent = fmt.Errorf("what broker %s has of topic %s cannot be read: %w", q.Name.Broker, r.topic, err)
		case first != nil && first.Settled:
			return first, nil
		case proposal == nil:
			proposal = first
		}
	}
	if silent != nil {
		return nil, silent
	}
	return proposal, nil
}

// layoutsOf reads the notes on one broker. It returns the settled layout, else the first proposal.
func (r *Registry) layoutsOf(ctx context.Context, q *cluster.Queue, topic string) (found *layout, err error) {
	from, err := r.cluster.Client.MinOffset(ctx, q.Broker.Addr(), q.Name.Topic, q.Name.ID)
	if err != nil {
		return nil, err
	}
	end, err := r.cluster.Client.MaxOffset(ctx, q.Broker.Addr(), q.Name.Topic, q.Name.ID)
	if err != nil {
		return nil, err
	}
	err = r.scan(ctx, q, from, end, func(m *message.Message) error {
		l := layoutIn(m)
		if l == nil || l.Topic != topic {
			return nil
		}
		if found == nil || l.Settled {
			found = l
		}
		if found.Settled {
			return cluster.ErrEnough
		}
		return nil
	})
	if errors.Is(err, cluster.ErrEnough) {
		err = nil
	}
	return found, err
}

// layoutIn returns the layout in a message of the registry; nil: the message has none.
func layoutIn(m *message.Message) *layout {
	if tag, _ := message.Property(m.Properties, "TAGS"); string(tag) != layoutTag || m.CheckCRC() != nil {
		return nil
	}
	return parseLayout(m.Body)
}

// parseLayout parses the body of a note with layoutTag; nil: it is no layout.
func parseLayout(body []byte) *layout {
	l := new(layout)
	if err := json.Unmarshal(body, l); err != nil {
		return nil
	}
	return l
}

// proposeLayout makes the topic, unless it exists, and writes its queues down as a proposal.
func (r *Registry) proposeLayout(ctx context.Context, topic string) error {
	t := r.cluster.HoldTopic(topic, true)
	defer r.cluster.ReleaseTopic(t)
	if err := r.cluster.EnsureTopic(ctx, t); err != nil {
		return r.noRights(topic, err)
	}
	l := layout{Topic: topic}
	for _, q := range t.Writable() {
		l.add(q.Name)
	}
	slices.Sort(l.Queues)
	registry := r.cluster.HoldTopic(r.topic, true)
	defer r.cluster.ReleaseTopic(registry)
	if err := r.cluster.EnsureTopic(ctx, registry); err != nil {
		return r.noRights(topic, err)
	}
	return r.writeLayout(ctx, &l, len(registry.Queues()))
}

// noRights says what to do if access control does not allow the topics that a log needs.
func (r *Registry) noRights(topic string, err error) error {
	if errors.Is(err, cluster.ErrRefused) || cluster.IsForbidden(err) {
		need := "sessions need topics"
		if topic == r.opts.Prefix.Retained() {
			need = "retained messages need topics"
		}
		return fmt.Errorf("%w: %s %s and %s: create them, or give the proxy's account the right to create, write and read them: %w",
			store.ErrTopic, need, topic, r.topic, err)
	}
	return err
}

// writeLayout writes l to the registry of every broker. It returns an error if fewer than least take it.
func (r *Registry) writeLayout(ctx context.Context, l *layout, least int) error {
	var errs error
	for _, q := range r.cluster.KnownTopic(r.topic).Queues() {
		if err := r.writeLayoutTo(ctx, q, l); err != nil {
			errs = errors.Join(errs, err)
			continue
		}
		least--
	}
	if least > 0 {
		return r.noRights(l.Topic, fmt.Errorf("topic %s: %w", r.topic, errs))
	}
	return nil
}

// writeLayoutTo writes l to one broker.
func (r *Registry) writeLayoutTo(ctx context.Context, q *cluster.Queue, l *layout) error {
	body, err := json.Marshal(l)
	if err != nil {
		return err
	}
	written, err := r.writeTo(ctx, q, layoutTag, body)
	if err == nil {
		r.notes.hasLayout(q, l.Topic, written.at)
	}
	return err
}

// renewLayouts writes layouts again that brokers are about to drop, or have lost.
func (r *Registry) renewLayouts(ctx context.Context) {
	registry := r.cluster.KnownTopic(r.topic)
	if registry == nil {
		return
	}
	for _, l := range r.logs {
		for _, q := range registry.Queues() {
			if at := r.notes.layoutAt(q, l.Topic); at > 0 && !r.IsOld(q.Key, at) {
				continue
			}
			if err := r.writeLayoutTo(ctx, q, &l); err != nil {
				r.cluster.Log.Warn("the queues of a topic cannot be written down again; it is tried again later", "topic", r.topic, "of", l.Topic, "err", err)
				r.RenewLater()
			}
		}
	}
}

// layoutPlace is a queue of the registry, and the topic of a log.
type layoutPlace struct {
	queue store.Queue
	topic string
}

// layoutAt returns when the newest layout of a topic was stored in a queue of the registry, Unix milliseconds; 0: there
// is none.
func (n *notes) layoutAt(q *cluster.Queue, topic string) int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.layouts[layoutPlace{q.Key, topic}]
}

// readLayout reads a note with layoutTag.
func (n *notes) readLayout(one Note) bool {
	l := parseLayout(one.Body)
	if l != nil && l.Settled {
		n.hasLayout(one.queue, l.Topic, one.StoredAt)
	}
	return l != nil
}

func (n *notes) hasLayout(q *cluster.Queue, topic string, at int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	place := layoutPlace{q.Key, topic}
	n.layouts[place] = max(n.layouts[place], at)
}

// scan calls f for the messages of a queue of the registry in [from, to).
func (r *Registry) scan(ctx context.Context, q *cluster.Queue, from, to int64, f func(*message.Message) error) error {
	for from < to {
		res, err := r.cluster.AwaitPull(ctx, q, r.cluster.StartPull(q, from, cluster.PullMost, 0))
		if err != nil {
			return err
		}
		outcome, next := res.Outcome(from)
		if outcome == remoting.Messages {
			err = cluster.EachMessage(res.Body, func(m *message.Message) error {
				if m.QueueOffset < from || m.QueueOffset >= to {
					return nil
				}
				return f(m)
			})
		}
		if err != nil || outcome != remoting.Messages && outcome != remoting.Missing || next <= from {
			return err // or the end, or messages that the broker cannot read
		}
		from = next
	}
	return nil
}
