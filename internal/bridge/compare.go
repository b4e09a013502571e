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
func (s *retainedSync) continueScan() (finished bool) {
	y := &s.resync
	if y.scan == nil {
		y.scan = new(scan)
		s.mirror.BeginScan()
	}
	if s.awaitsProbes() {
		return false
	}
	for len(y.differing) > 0 && len(y.probes.active) < maxProbes && s.hasRoomForCopy() && s.compare(y.differing[0], s.mayProbe()) {
		y.differing = y.differing[1:]
	}
	switch {
	case len(y.probes.active) > 0:
		s.sendProbes()
	case len(y.differing) > 0:
	case y.scan.rule < len(s.config.Rules):
		s.readPage(y.scan)
	case s.outbox.sizeOfCopies() == 0 || !s.mirror.Doubts(mirror.Lost|mirror.Stale):
		y.scan, y.differing = nil, nil
		s.mirror.EndScan()
		if s.mirror.Phase() == mirror.Steady {
			y.displaced = displaced{}
		}
		s.compareNeeds()
		s.wakeAt(s.now)
		return true
	}
	return false
}

func (s *retainedSync) readPage(sc *scan) {
	var recs []store.Record
	rule, next := &s.config.Rules[sc.rule], ""
	isScanned := func(rule *Rule) bool {
		return (rule.Out && s.mirror.Doubts(mirror.Lost|mirror.Stale)) ||
			(rule.In && s.mayProbe() && !strings.HasPrefix(rule.remoteFilter(), "$share/"))
	}
	if isScanned(rule) {
		var err error
		recs, next, err = s.store.FindRetained(rule.localFilter(), sc.after)
		if err != nil {
			return // the next tick tries again
		}
	}
	for i := range recs {
		t, _ := s.topicOf(recs[i].Topic)
		covers := func(earlier Rule) bool { return isScanned(&earlier) && topic.Match(earlier.localFilter(), t.Name) }
		if s.mirror.Differs(t, s.describe(&recs[i])) && !slices.ContainsFunc(s.config.Rules[:sc.rule], covers) {
			s.resync.differing = append(s.resync.differing, strings.Clone(t.Name))
		}
	}
	sc.after = next
	if next == "" {
		sc.rule++
	}
	s.wakeAt(s.now)
}

// disconnected takes back the probes and the unsent copies when a connection ends. The remote
// values may change before the next one, so they have to be compared again. The caller has to
// remove the returned copies from the outbox.
func (s *retainedSync) disconnected() (withdrawn []*message) {
	y := &s.resync
	for _, one := range y.probes.active {
		y.differing = append(y.differing, one.name)
	}
	y.probes.active = nil

	for _, m := range s.outbox.contents().queued {
		if !m.own || !m.sentAt.IsZero() || !m.asideSince.IsZero() {
			continue
		}
		if s.mirror.Need(m.change) == 0 {
			y.differing = append(y.differing, m.change)
		}
		withdrawn = append(withdrawn, m)
	}
	return withdrawn
}

// compareNeeds continues for as long as it makes progress. Each tick starts it again.
func (s *retainedSync) compareNeeds() {
	y, count := &s.resync, 0
	y.checkNeeds = false
	for name := range s.mirror.Needs() {
		if count == needsPerStep || !s.hasRoomForCopy() {
			y.checkNeeds = y.checkNeeds || count < needsPerStep
			return
		}
		s.endReplacedChanges(name)
		if s.changes[name] > 0 || (s.mirror.Need(name) == mirror.Unsure && s.mayAwaitValues()) {
			continue
		}
		count++
		s.compare(name, false)
		if s.mirror.Need(name) == 0 || s.changes[name] > 0 {
			y.checkNeeds = true
			s.wakeAt(s.now)
		}
	}
}

// inspect returns the local state of a topic.
func (s *retainedSync) inspect(t mirror.Topic) (*store.Record, mirror.Local, error) {
	rec, err := s.findRetained(t.Name)
	here := s.describe(rec)
	if err == nil {
		here.Pending, here.Busy, err = s.findChanges(t)
	}
	return rec, here, err
}

// compare returns false if the store cannot be read.
func (s *retainedSync) compare(name string, canProbe bool) bool {
	t, source := s.topicOf(name)
	rec, here, err := s.inspect(t)
	if err != nil {
		return false
	}
	if action := s.mirror.Compare(t, here, canProbe); action == mirror.Probe {
		s.resync.probes.active = append(s.resync.probes.active, probe{name: name, source: source})
	} else {
		s.execute(action, rec)
	}
	return true
}

// execute applies an action to rec, which is the result of findRetained. If the store fails, the
// next snapshot leads here again.
func (s *retainedSync) execute(action mirror.Action, rec *store.Record) {
	ok := true
	switch action {
	case mirror.Clear:
		ok = s.store.ClearRetained(rec.Topic) == nil
	case mirror.Restore:
		switch m := s.resync.displaced.take(rec.Topic); {
		case m == nil:
			s.execute(mirror.Adopt, rec)
		case len(m.Payload) == 0:
			s.execute(mirror.Clear, rec)
		default:
			ok = s.store.RestoreRetained(m) == nil
		}
	case mirror.Adopt:
		rec.Origin = 0
		ok = s.store.RestoreRetained(messageOf(rec)) == nil
		if ok {
			s.mirror.Adopted(rec.Topic)
			s.queueCopy(rec)
		}
	case mirror.Copy:
		s.queueCopy(rec)
	}
	if !ok {
		s.mirror.Retry()
	}
}

func (s *retainedSync) hasRoomForCopy() bool { return s.outbox.sizeOfCopies() < s.session.Share()/4 }

func (s *retainedSync) queueCopy(rec *store.Record) {
	m := &message{Retain: true, own: true}
	s.fillCopy(m, rec)
	if m.Length > s.session.Share()/2 {
		s.session.Unload(&m.Delivery) // loadNext borrows the memory
	}
	m.topic, _ = s.out.translate(m.Topic)
	m.size = m.Length + session.DeliveryOverhead
	s.outbox.add(m, s.now)
	s.beginChange(m)
}

// fillCopy uses QoS 1 at most, because QoS 2 would need a stored packet ID, and a value that
// arrives twice is still the same value.
func (s *retainedSync) fillCopy(m *message, rec *store.Record) {
	m.QoS = min(1, rec.QoS, s.out.qosOf(rec.Topic))
	s.session.Fill(&m.Delivery, rec)
}

// refillCopy reads the value of a copy again. It returns errSuperseded if that has been replaced.
func (s *retainedSync) refillCopy(m *message) error {
	current, err := s.findRetained(m.Topic)
	switch {
	case err != nil:
		return err
	case !m.Retain || s.store.IsIncoming(current) || s.changes[m.change] > 1:
		return errSuperseded
	case valueOf(m.Topic, current.Payload) != m.value(): // that change may be in the backlog
		s.mirror.Mark(m.change, mirror.Unsure)
		return errSuperseded
	}
	s.fillCopy(m, current)
	return nil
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

func (s *retainedSync) keepDisplaced(name string) {
	d := &s.resync.displaced
	rec, err := s.findRetained(name)
	if err != nil || s.store.IsIncoming(rec) || d.byTopic[name] != nil {
		return
	}
	if d.byTopic == nil {
		d.byTopic = map[string]*store.Message{}
	}
	if m := messageOf(rec); d.bytes+sizeOf(m) <= s.session.Share()/2 {
		d.byTopic[m.Topic], d.bytes = m, d.bytes+sizeOf(m)
	}
}
