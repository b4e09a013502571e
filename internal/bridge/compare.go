package bridge

import (
	"bytes"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/bridge/mirror"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This file shows the local retained messages to the mirror, and executes its actions.

// needsPerStep is the number of topics with a mirror.Need that are compared at a time.
const needsPerStep = 256

// scan is a position in the local retained messages.
type scan struct {
	rule  int
	after string
}

// continueScan compares the topics of the last page, or reads the next one.
func (r *relay) continueScan() {
	y := &r.resync
	if y.scan == nil {
		y.scan = new(scan)
		r.mirror.BeginScan()
	}
	if r.awaitsProbes() {
		return
	}
	for len(y.differing) > 0 && len(y.probes.active) < maxProbes && r.hasRoomForCopy() && r.compare(y.differing[0], r.mayProbe()) {
		y.differing = y.differing[1:]
	}
	switch {
	case len(y.probes.active) > 0:
		r.sendProbes()
	case len(y.differing) > 0:
	case y.scan.rule < len(r.config.Rules):
		r.readPage(y.scan)
	case r.outbox.copyBytes == 0 || !r.mirror.Doubts(mirror.Lost|mirror.Stale):
		y.scan, y.differing = nil, nil
		r.mirror.EndScan()
		if r.mirror.Phase() == mirror.Steady {
			y.displaced = displaced{}
		}
		r.compareNeeds()
		r.saveNow = r.saveNow || r.mirror.Unsaved
		r.wakeAt(r.now)
	}
}

func (r *relay) readPage(sc *scan) {
	var recs []store.Record
	rule, next := &r.config.Rules[sc.rule], ""
	isScanned := func(rule *Rule) bool {
		return (rule.Out && r.mirror.Doubts(mirror.Lost|mirror.Stale)) ||
			(rule.In && r.mayProbe() && !strings.HasPrefix(rule.remoteFilter(), "$share/"))
	}
	if isScanned(rule) {
		var err error
		recs, next, err = r.Session.FindRetained(rule.localFilter(), sc.after)
		if err != nil {
			return // the next tick tries again
		}
	}
	for i := range recs {
		t, _ := r.topicOf(recs[i].Topic)
		covers := func(earlier Rule) bool { return isScanned(&earlier) && topic.Match(earlier.localFilter(), t.Name) }
		if r.mirror.Differs(t, r.describe(&recs[i])) && !slices.ContainsFunc(r.config.Rules[:sc.rule], covers) {
			r.resync.differing = append(r.resync.differing, strings.Clone(t.Name))
		}
	}
	sc.after = next
	if next == "" {
		sc.rule++
	}
	r.wakeAt(r.now)
}

// suspendScan takes back the probes and the unsent copies when a connection ends. The remote values
// may change before the next one, so they have to be compared again.
func (r *relay) suspendScan() {
	y := &r.resync
	for _, one := range y.probes.active {
		y.differing = append(y.differing, one.name)
	}
	y.probes.active = nil
	r.outbox.queued = slices.DeleteFunc(r.outbox.queued, func(m *message) bool {
		if !m.own || !m.sentAt.IsZero() || !m.asideSince.IsZero() {
			return false
		}
		if r.mirror.Need(m.change) == 0 {
			y.differing = append(y.differing, m.change)
		}
		r.complete(m)
		return true
	})
}

// compareNeeds continues for as long as it makes progress. Each tick starts it again.
func (r *relay) compareNeeds() {
	y, count := &r.resync, 0
	y.checkNeeds = false
	for name := range r.mirror.Needs() {
		if count == needsPerStep || !r.hasRoomForCopy() {
			y.checkNeeds = y.checkNeeds || count < needsPerStep
			return
		}
		r.endReplacedChanges(name)
		if r.outbox.changes[name] > 0 || (r.mirror.Need(name) == mirror.Unsure && r.mayAwaitValues()) {
			continue
		}
		count++
		r.compare(name, false)
		if r.mirror.Need(name) == 0 || r.outbox.changes[name] > 0 {
			y.checkNeeds = true
			r.wakeAt(r.now)
		}
	}
}

// inspect returns the local state of a topic.
func (r *relay) inspect(t mirror.Topic) (*store.Record, mirror.Local, error) {
	rec, err := r.findRetained(t.Name)
	here := r.describe(rec)
	here.Pending, here.Busy = r.findChanges(t)
	return rec, here, err
}

// compare returns false if the store cannot be read.
func (r *relay) compare(name string, canProbe bool) bool {
	t, source := r.topicOf(name)
	rec, here, err := r.inspect(t)
	if err != nil {
		return false
	}
	if action := r.mirror.Compare(t, here, canProbe); action == mirror.Probe {
		r.resync.probes.active = append(r.resync.probes.active, probe{name: name, source: source})
	} else {
		r.execute(action, rec)
	}
	return true
}

// execute applies an action to rec, which is the result of findRetained. If the store fails, the
// next snapshot leads here again.
func (r *relay) execute(action mirror.Action, rec *store.Record) {
	ok := true
	switch action {
	case mirror.Clear:
		ok = r.Session.ClearRetained(rec.Topic) == nil
	case mirror.Restore:
		switch m := r.resync.displaced.take(rec.Topic); {
		case m == nil:
			r.execute(mirror.Adopt, rec)
		case len(m.Payload) == 0:
			r.execute(mirror.Clear, rec)
		default:
			ok = r.Session.RestoreRetained(m) == nil
		}
	case mirror.Adopt:
		rec.Origin = 0
		ok = r.Session.RestoreRetained(messageOf(rec)) == nil
		if ok {
			r.mirror.Adopted(rec.Topic)
			r.queueCopy(rec)
		}
	case mirror.Copy:
		r.queueCopy(rec)
	}
	if !ok {
		r.mirror.Retry()
	}
}

func (r *relay) hasRoomForCopy() bool { return r.outbox.copyBytes < r.Session.Share()/4 }

func (r *relay) queueCopy(rec *store.Record) {
	m := &message{Retain: true, own: true}
	r.fillCopy(m, rec)
	if m.Length > r.Session.Share()/2 {
		r.Session.Unload(&m.Delivery) // loadNext borrows the memory
	}
	m.topic, _ = r.out.translate(m.Topic)
	m.size = m.Length + session.DeliveryOverhead
	r.outbox.copyBytes += m.size
	r.outbox.add(m, r.now)
	r.beginChange(m)
}

// fillCopy uses QoS 1 at most, because QoS 2 would need a stored packet ID, and a value that
// arrives twice is still the same value.
func (r *relay) fillCopy(m *message, rec *store.Record) {
	m.QoS = min(1, rec.QoS, r.out.qosOf(rec.Topic))
	r.Session.Fill(&m.Delivery, rec)
}

// displaced holds the values for mirror.Restore, up to half of the session's share of memory.
type displaced struct {
	byTopic map[string]*store.Message
	bytes   int
}

func messageOf(rec *store.Record) *store.Message {
	return &store.Message{
		Topic: strings.Clone(rec.Topic), Payload: bytes.Clone(rec.Payload), Forward: bytes.Clone(rec.Forward), QoS: rec.QoS, Retain: true,
		Origin: rec.Origin, Expires: rec.Expires, Publisher: rec.Publisher,
	}
}

func sizeOf(m *store.Message) int {
	return len(m.Topic) + len(m.Payload) + len(m.Forward) + session.DeliveryOverhead
}

// take removes and returns the value of a topic, or returns nil.
func (d *displaced) take(name string) *store.Message {
	m := d.byTopic[name]
	if m != nil {
		d.bytes -= sizeOf(m)
		delete(d.byTopic, name)
	}
	return m
}

func (r *relay) keepDisplaced(name string) {
	d := &r.resync.displaced
	rec, err := r.findRetained(name)
	if err != nil || r.Session.IsIncoming(rec) || d.byTopic[name] != nil {
		return
	}
	if d.byTopic == nil {
		d.byTopic = map[string]*store.Message{}
	}
	if m := messageOf(rec); d.bytes+sizeOf(m) <= r.Session.Share()/2 {
		d.byTopic[m.Topic], d.bytes = m, d.bytes+sizeOf(m)
	}
}
