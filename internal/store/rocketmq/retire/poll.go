package retire

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/notes"
)

// Only a node itself knows whether it can reach a broker, and what its clients without a stored
// session have yet to read. Nodes ask each other through notes in the registry.

const (
	questionTag = "MQTT_SYS_RETIRE_QUESTION"
	answerTag   = "MQTT_SYS_RETIRE_ANSWER"

	answerTimeout = 10 * time.Second
	// pollTimeout allows for two long polls that a broker wakes up 5 s late.
	pollTimeout = answerTimeout + 10*time.Second
	// maxSeen limits the questions that are remembered, so that their copies on other brokers are
	// ignored. At the limit, all are forgotten.
	maxSeen = 4096
	// maxAnswering limits the concurrent answers. A further question times out.
	maxAnswering = 8
)

// question asks whether the system logs can move from one broker to another or, if To is empty, who
// is waiting for messages on the broker.
type question struct {
	ID     uint64   `json:"id"`
	Nodes  []uint64 `json:"nodes"` // the processes that have to answer
	Broker string   `json:"broker"`
	To     string   `json:"to,omitempty"`
}

type answer struct {
	ID      uint64   `json:"id"`
	Node    uint64   `json:"node"`
	Error   string   `json:"error,omitempty"`
	Waiters []Waiter `json:"waiters,omitempty"`
}

type polls struct {
	mu        sync.Mutex
	seen      map[uint64]bool
	answering int
	asked     question    // this node's last question, with the nodes that have yet to answer
	answers   chan answer // has room for all of them
}

// askAll puts a question to every live node, including this one. Retirer.running must be held.
func (r *Retirer) askAll(ctx context.Context, q question) ([]Waiter, error) {
	waiters, err := r.answer(ctx, &q)
	for _, n := range r.Sessions.Nodes() {
		q.Nodes = append(q.Nodes, n.ID)
	}
	if err != nil || len(q.Nodes) == 0 {
		return waiters, err
	}
	q.ID = rand.Uint64()
	answers := make(chan answer, len(q.Nodes))
	r.polls.mu.Lock()
	r.polls.asked, r.polls.answers = question{ID: q.ID, Nodes: slices.Clone(q.Nodes)}, answers
	r.polls.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	if err := r.broadcast(ctx, questionTag, q); err != nil {
		return nil, err
	}
	for len(q.Nodes) > 0 {
		select {
		case a := <-answers:
			if a.Error != "" {
				return nil, fmt.Errorf("node %x: %s", a.Node, a.Error)
			}
			waiters = append(waiters, a.Waiters...)
			i := slices.Index(q.Nodes, a.Node)
			q.Nodes = slices.Delete(q.Nodes, i, i+1)
		case <-ctx.Done():
			return nil, fmt.Errorf("node %x did not answer", q.Nodes[0])
		}
	}
	return waiters[:min(len(waiters), MaxWaiters)], nil
}

func (r *Retirer) broadcast(ctx context.Context, tag string, note any) error {
	body, err := json.Marshal(note)
	if err != nil {
		return err
	}
	return r.Registry.Notes.Broadcast(ctx, tag, body)
}

func (r *Retirer) handleQuestion(n notes.Note) bool {
	var q question
	if err := json.Unmarshal(n.Body, &q); err != nil || !r.started.Load() {
		return err == nil
	}
	a, p := answer{ID: q.ID, Node: r.Sessions.Self()}, &r.polls
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Contains(q.Nodes, a.Node) || p.seen[q.ID] || p.answering == maxAnswering {
		return true
	}
	if len(p.seen) == maxSeen {
		clear(p.seen)
	}
	p.seen[q.ID] = true
	p.answering++
	r.Cluster.Tasks.Go(func() {
		var err error
		a.Waiters, err = r.answer(r.Cluster.Context, &q)
		if err != nil {
			a.Error = err.Error()
		}
		_ = r.broadcast(r.Cluster.Context, answerTag, a) // The asking node reports the silence.
		p.mu.Lock()
		defer p.mu.Unlock()
		p.answering--
	})
	return true
}

func (r *Retirer) handleAnswer(n notes.Note) bool {
	var a answer
	if json.Unmarshal(n.Body, &a) != nil {
		return false
	}
	p := &r.polls
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.Index(p.asked.Nodes, a.Node); i >= 0 && a.ID == p.asked.ID {
		p.asked.Nodes = slices.Delete(p.asked.Nodes, i, i+1)
		p.answers <- a
	}
	return true
}

func (r *Retirer) answer(ctx context.Context, q *question) ([]Waiter, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	if err := r.Cluster.DiscoverBrokers(ctx); err != nil {
		return nil, err
	}
	b, err := r.findMaster(q.Broker)
	if err != nil {
		return nil, err
	}
	if q.To != "" {
		return nil, r.testTarget(ctx, b, q.To)
	}
	switch held, writable, err := r.findHeld(ctx, b); {
	case err != nil:
		return nil, err
	case len(writable) > 0:
		return nil, fmt.Errorf("its name server lists topic %s as writable on %s", writable[0].Name, b.Name)
	case r.countNeeding(b) > 0:
		return nil, fmt.Errorf("it is still reading a system log on %s", b.Name)
	default:
		return r.findConnectedWaiters(ctx, held)
	}
}
