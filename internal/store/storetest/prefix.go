package storetest

import (
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// prefixed restricts a store to one first-level topic. It adds that level to topics and filters on
// the way in, and strips it on the way out. Messages under other first-level topics are hidden.
type prefixed struct {
	store.Store
	level string // including the trailing slash
}

// path returns a topic or filter as the underlying store sees it.
func (f *fixture) path(name string) string {
	if f.backend.Prefix == "" {
		return name
	}
	return f.backend.Prefix + "/" + name
}

// strip returns the records under the prefix, with the prefix removed. It does not modify recs.
func (p *prefixed) strip(recs []store.Record) []store.Record {
	var out []store.Record
	for _, r := range recs {
		var ours bool
		r.Topic, ours = strings.CutPrefix(r.Topic, p.level)
		if ours {
			out = append(out, r)
		}
	}
	return out
}

func (p *prefixed) Append(m *store.Message, done store.Completion, token uint64) {
	inner := *m
	inner.Topic = p.level + m.Topic
	p.Store.Append(&inner, done, token)
}

func (p *prefixed) Start(e store.Events) {
	sink := e.Records
	e.Records = func(batch []store.Record) {
		if ours := p.strip(batch); len(ours) > 0 {
			sink(ours)
		}
	}
	p.Store.Start(e)
}

func (p *prefixed) Watch(filter string) ([]store.Position, error) {
	return p.Store.Watch(p.level + filter)
}

func (p *prefixed) AfterDelivery(filters []string, done func(error)) {
	inner := make([]string, len(filters))
	for i, filter := range filters {
		inner[i] = p.level + filter
	}
	p.Store.AfterDelivery(inner, done)
}

func (p *prefixed) Unwatch(filter string) { p.Store.Unwatch(p.level + filter) }

func (p *prefixed) Queues(filter string) []store.Queue { return p.Store.Queues(p.level + filter) }

func (p *prefixed) Read(from store.Position, q *store.Query, maxBytes int) ([]store.Record, int64, int64, error) {
	inner := &store.Query{Match: func(topic string) bool {
		rest, ours := strings.CutPrefix(topic, p.level)
		return ours && q.Match(rest)
	}, Ready: q.Ready}
	for _, filter := range q.Filters {
		inner.Filters = append(inner.Filters, p.level+filter)
	}
	recs, next, missed, err := p.Store.Read(from, inner, maxBytes)
	return p.strip(recs), next, missed, err
}

func (p *prefixed) Get(at store.Position) (store.Record, error) {
	rec, err := p.Store.Get(at)
	rec.Topic = strings.TrimPrefix(rec.Topic, p.level)
	return rec, err
}

func (p *prefixed) FindRetained(filter, after string, at []store.Position, maxBytes int) ([]store.Record, string, error) {
	recs, next, err := p.Store.FindRetained(p.level+filter, after, at, maxBytes)
	return p.strip(recs), next, err
}

func (p *prefixed) AddPublishers(recs []store.Record) error {
	inner := slices.Clone(recs)
	for i := range inner {
		inner[i].Topic = p.level + inner[i].Topic
	}
	err := p.Store.AddPublishers(inner)
	copy(recs, p.strip(inner))
	return err
}
