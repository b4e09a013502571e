package session

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// status is what this broker says of itself, below $SYS: values that are retained here and in no log, since each node has its own.
type status struct {
	values atomic.Pointer[[]store.Record]
}

// SetStatus replaces the values, by topic, and sends those that changed to who has subscribed to them, at QoS 0.
func (m *Manager) SetStatus(values map[string]string) {
	var old []store.Record
	if p := m.status.values.Load(); p != nil {
		old = *p
	}
	all, changed := make([]store.Record, 0, len(values)), []store.Record(nil)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		rec := store.Record{Position: store.Position{Offset: -1}, Topic: name, Payload: []byte(values[name]), Retain: true}
		all = append(all, rec)
		i, known := slices.BinarySearchFunc(old, name, func(r store.Record, name string) int { return cmp.Compare(r.Topic, name) })
		if !known || string(old[i].Payload) != values[name] {
			changed = append(changed, rec)
		}
	}
	m.status.values.Store(&all)
	if len(changed) > 0 {
		m.opts.Router.Deliver(changed)
	}
}

// sendStatusLocked sends the values that a new subscription matches, as retained messages.
func (c *Client) sendStatusLocked(s *subscription) {
	p := c.m.status.values.Load()
	if p == nil || s.share != "" || !strings.HasPrefix(s.Filter, "$SYS") || s.retainHandling == retainNever || s.retainHandling == retainIfNew && s.replaces {
		return
	}
	for i := range *p {
		rec := &(*p)[i]
		if !topic.Match(s.Filter, rec.Topic) || s.Only != nil && !s.Only(rec.Topic) {
			continue
		}
		d := delivery{retain: c.m.opts.Capabilities.Retain, retained: true}
		if s.ID != 0 {
			d.ids = []uint32{s.ID}
		}
		if c.conn.Full() {
			c.m.stats.Dropped[DropFull].Add(1)
		} else {
			c.writeQoS0Locked(rec, &d)
		}
	}
}
