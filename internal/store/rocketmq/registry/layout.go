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
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/notes"
)

// The session log and the retained message log are topics whose set of queues must never change,
// because a record's queue is chosen by hashing its client ID or its MQTT topic. Brokers that join
// later and queues that an operator adds must therefore be ignored. A registry note, called the
// layout, lists the queues that the topic had when it was created.
//
// Nodes that start at the same time may compute different layouts, so a node first writes its
// layout as a proposal. Of the brokers that hold a proposal, the one whose name sorts first
// decides, and its earliest proposal wins. A node that has determined the winner marks it as
// settled and writes it to all brokers. A settled layout is authoritative, regardless of which
// broker holds it.
const (
	// number of queues that a system log gets on each broker when its topic is created
	LogQueuesPerBroker = 8

	layoutTag = "MQTT_SYS_LAYOUT"

	layoutTimeout = 6 * time.Second // timeout for finding the queues of a log or creating its topic
)

// layout is the body of a note tagged with layoutTag.
type layout struct {
	Topic   string   `json:"topic"`
	Queues  []string `json:"queues"` // each in the form broker/ID
	Settled bool     `json:"settled,omitempty"`
	history
}

// add appends a queue to the layout.
func (l *layout) add(name cluster.QueueName) {
	l.Queues = append(l.Queues, name.Broker+"/"+strconv.Itoa(int(name.ID)))
}

// names returns the names of the layout's queues.
func (l *layout) names() ([]cluster.QueueName, error) {
	var all []cluster.QueueName
	for _, s := range l.Queues {
		broker, number, ok := strings.Cut(s, "/")
		id, err := strconv.ParseUint(number, 10, 16)
		if !ok || err != nil {
			return nil, fmt.Errorf("the registry's layout of topic %s has the malformed queue %q", l.Topic, s)
		}
		all = append(all, cluster.QueueName{Topic: l.Topic, Broker: broker, ID: int32(id)})
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("the registry's layout of topic %s has no queues", l.Topic)
	}
	return all, nil
}

// LayoutOf returns the queues of a system log. If the log has no layout yet, LayoutOf creates the
// topic and writes one.
func (r *Registry) LayoutOf(ctx context.Context, topic string) ([]cluster.QueueName, error) {
	// After a timeout, the caller that opens the store logs the reason and retries.
	ctx, cancel := context.WithTimeout(ctx, layoutTimeout)
	defer cancel()
	l, err := r.readLayout(ctx, topic)
	if err == nil && l == nil {
		err = r.proposeLayout(ctx, topic)
		if err == nil {
			l, err = r.readLayout(ctx, topic)
		}
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("find the queues of topic %s: %w", topic, err)
	case l == nil:
		return nil, fmt.Errorf("topic %s did not return a note that was just written to it", r.topic)
	case !l.Settled:
		l.Settled = true
		if err := r.writeLayout(ctx, l, 1); err != nil {
			return nil, err
		}
		// If RocketMQ has just lost its data, running nodes are rewriting the layout that they use.
		// Read the layout again, because their layout may have been stored before this one.
		if first, err := r.readLayout(ctx, topic); err == nil && first != nil {
			l = first
		}
	}
	names, err := l.names()
	if err != nil {
		return nil, err
	}
	r.adopt(l)
	r.layouts = slices.DeleteFunc(r.layouts, func(known layout) bool { return known.Topic == topic })
	r.layouts = append(r.layouts, *l)
	return names, r.createReplacementTopics(ctx, r.neededQueues(names))
}

// readLayout returns the layout of a topic, or nil if it has none. Unless it finds a settled
// layout, it needs a response from every broker.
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
		readErr  error
	)
	for _, q := range t.Queues() { // The queues are sorted by broker name.
		first, err := r.readLayoutFrom(ctx, q, topic)
		switch {
		case err != nil:
			readErr = fmt.Errorf("broker %s: failed to read topic %s: %w", q.Name.Broker, r.topic, err)
		case first != nil && first.Settled:
			return first, nil
		case proposal == nil:
			proposal = first
		}
	}
	if readErr != nil {
		return nil, readErr
	}
	return proposal, nil
}

// readLayoutFrom scans one queue of the registry. It returns the topic's settled layout if there is
// one, and otherwise the first proposal.
func (r *Registry) readLayoutFrom(ctx context.Context, q *cluster.Queue, topic string) (found *layout, err error) {
	from, err := r.cluster.Client.MinOffset(ctx, q.Broker.Addr(), q.Name.Topic, q.Name.ID)
	if err != nil {
		return nil, err
	}
	end, err := r.cluster.Client.MaxOffset(ctx, q.Broker.Addr(), q.Name.Topic, q.Name.ID)
	if err != nil {
		return nil, err
	}
	err = r.Scan(ctx, q, from, end, func(m *message.Message) error {
		l := layoutIn(m)
		if l == nil || l.Topic != topic {
			return nil
		}
		if found == nil || l.Settled {
			found = l
		}
		if found.Settled {
			return cluster.ErrStop
		}
		return nil
	})
	if errors.Is(err, cluster.ErrStop) {
		err = nil
	}
	return found, err
}

// layoutIn returns the layout in a registry message, or nil if the message is not a layout.
func layoutIn(m *message.Message) *layout {
	if tag, _ := message.Property(m.Properties, "TAGS"); string(tag) != layoutTag || m.CheckCRC() != nil {
		return nil
	}
	return parseLayout(m.Body)
}

// parseLayout parses the body of a layout note. It returns nil if the body is malformed.
func parseLayout(body []byte) *layout {
	l := new(layout)
	if err := json.Unmarshal(body, l); err != nil {
		return nil
	}
	l.Queues = slices.DeleteFunc(l.Queues, func(name string) bool { return name == upgradeMarker })
	return l
}

// proposeLayout creates the topic if it does not exist, and writes its queues to the registry as a
// proposal.
func (r *Registry) proposeLayout(ctx context.Context, topic string) error {
	t := r.cluster.HoldTopic(topic, true)
	defer r.cluster.ReleaseTopic(t)
	if err := r.cluster.EnsureTopic(ctx, t); err != nil {
		return r.explainDenial(topic, err)
	}
	l := layout{Topic: topic}
	for _, q := range t.Writable() {
		l.add(q.Name)
	}
	slices.Sort(l.Queues)
	registry := r.cluster.HoldTopic(r.topic, true)
	defer r.cluster.ReleaseTopic(registry)
	if err := r.cluster.EnsureTopic(ctx, registry); err != nil {
		return r.explainDenial(topic, err)
	}
	return r.writeLayout(ctx, &l, len(registry.Queues()))
}

// explainDenial adds advice to err if access control denied a topic that a system log needs.
func (r *Registry) explainDenial(topic string, err error) error {
	if errors.Is(err, cluster.ErrRefused) || cluster.IsForbidden(err) {
		need := "sessions need the topics"
		if topic == r.opts.Prefix.Retained() {
			need = "retained messages need the topics"
		}
		return fmt.Errorf("%w: %s %s and %s: create them, or allow the node's account to create, write and read them: %w",
			store.ErrTopic, need, topic, r.topic, err)
	}
	return err
}

// writeLayout writes l to the registry on every broker. It returns an error if fewer than
// minBrokers accept it.
func (r *Registry) writeLayout(ctx context.Context, l *layout, minBrokers int) error {
	var errs error
	for _, q := range r.cluster.KnownTopic(r.topic).Queues() {
		if err := r.writeLayoutTo(ctx, q, l); err != nil {
			errs = errors.Join(errs, err)
			continue
		}
		minBrokers--
	}
	if minBrokers > 0 {
		return r.explainDenial(l.Topic, fmt.Errorf("topic %s: %w", r.topic, errs))
	}
	return nil
}

// writeLayoutTo writes l, with its latest history, to the registry on one broker.
func (r *Registry) writeLayoutTo(ctx context.Context, q *cluster.Queue, l *layout) error {
	latest := *l
	latest.history = r.stateOf(l.Topic).history
	if !latest.isEmpty() {
		latest.Queues = append(slices.Clone(l.Queues), upgradeMarker)
	}
	body, err := json.Marshal(latest)
	if err != nil {
		return err
	}
	now := time.Now().UnixMilli()
	_, err = r.Notes.Write(ctx, q, layoutTag, body)
	if err == nil {
		r.state.recordLayout(q, &latest, now)
	}
	return err
}

// renewLayouts rewrites the layouts that brokers are about to delete or have lost.
func (r *Registry) renewLayouts(ctx context.Context) {
	registry := r.cluster.KnownTopic(r.topic)
	if registry == nil {
		return
	}
	for _, l := range r.layouts {
		for _, q := range registry.Queues() {
			if at := r.state.layoutAt(q, l.Topic); q.Broker.IsRetired() || (at > 0 && !r.IsOld(q.Key, at)) {
				continue
			}
			if err := r.writeLayoutTo(ctx, q, &l); err != nil {
				r.cluster.Log.Warn("failed to rewrite the queue layout of a system topic; retrying later",
					"topic", r.topic, "of", l.Topic, "err", err)
				r.RenewLater()
			}
		}
	}
}

// layoutKey identifies the layout of one system log in one queue of the registry.
type layoutKey struct {
	queue store.Queue
	topic string
}

// layoutAt returns the store time, in Unix milliseconds, of the newest layout of a topic in a
// registry queue, or 0 if there is none.
func (n *noteState) layoutAt(q *cluster.Queue, topic string) int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.layouts[layoutKey{q.Key, topic}]
}

// handleLayout is the handler for notes tagged with layoutTag.
func (r *Registry) handleLayout(one notes.Note) bool {
	l := parseLayout(one.Body)
	if l != nil && l.Settled {
		r.adopt(l)
		r.state.recordLayout(one.Queue, l, one.StoredAt)
	}
	return l != nil
}

// recordLayout records that q holds l, unless l lacks a part of the history.
func (n *noteState) recordLayout(q *cluster.Queue, l *layout, at int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if key := (layoutKey{q.Key, l.Topic}); l.equal(n.logs[l.Topic].history) {
		n.layouts[key] = max(n.layouts[key], at)
	}
}

// Scan calls f for each message of a system topic's queue with an offset in [from, to).
func (r *Registry) Scan(ctx context.Context, q *cluster.Queue, from, to int64, f func(*message.Message) error) error {
	for from < to {
		res, err := r.cluster.AwaitPull(ctx, q, r.cluster.StartPull(q, from, cluster.MaxPullMessages))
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
		if err != nil || (outcome != remoting.Messages && outcome != remoting.Missing) || next <= from {
			// Stop after an error, at the end of the queue, or at messages that the broker cannot
			// read.
			return err
		}
		from = next
	}
	return nil
}
