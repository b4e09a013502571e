package bridge

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The state of a relay is stored as a set of facts (session.Consumer.SaveFacts), so that a change
// writes only what is new. A fact has the form "kind a b text", where a and b are numbers. A kind
// that is unknown is ignored.
const (
	factSession  = "session"  // group, echoBehavior, address
	factCurrent  = "current"  // address
	factOutgoing = "outgoing" // packet ID, exchange, address
	factIncoming = "incoming" // packet ID, receipt.sum, address
	factFilter   = "filter"   // QoS, length of the address, address and filter
	factAside    = "aside"    // queue and offset of a message that is set aside
	factChanged  = "changed"  // a topic in retainedState.changed
	factRefused  = "refused"  // an entry of retainedState.refused
	factPinned   = "pinned"   // a key of retainedState.pinned, and its value
	factResend   = "resend"   // retainedState.resend
	factMoved    = "moved"    // retainedState.otherBroker
	factNew      = "new"      // retainedState.isNew
	factSnapshot = "snapshot" // retainedState.inSnapshot
	factStopped  = "stopped"  // retainedState.stoppedAt, after a clean stop
	factValues   = "values"   // basis, pairs of hashes of topic and value; after a clean stop
)

type fact struct {
	kind string
	a, b uint64
	text string
}

func (f fact) String() string { return fmt.Sprintf("%s %d %d %s", f.kind, f.a, f.b, f.text) }

func parseFact(s string) (f fact, ok bool) {
	fields := strings.SplitN(s, " ", 4)
	if len(fields) < 4 {
		return f, false
	}
	a, errA := strconv.ParseUint(fields[1], 10, 64)
	b, errB := strconv.ParseUint(fields[2], 10, 64)
	return fact{fields[0], a, b, fields[3]}, errA == nil && errB == nil
}

// state is the part of a relay that outlives the process.
type state struct {
	sessions remoteSessions
	retained retainedState
	// the messages that are set aside; false until the session has delivered them again
	asideAt map[store.Position]bool
}

// facts encodes the state. final adds the facts that are too expensive to keep up to date.
func (s *state) facts(final bool) map[string]bool {
	all := map[string]bool{}
	add := func(kind string, a, b uint64, text string) {
		if f := (fact{kind, a, b, text}).String(); len(f) <= store.MaxFact {
			all[f] = true
		}
	}
	for _, remote := range s.sessions.all {
		remote.addFacts(add, remote == s.sessions.current)
	}
	for at := range s.asideAt {
		add(factAside, uint64(at.Queue), uint64(at.Offset), "")
	}
	s.retained.addFacts(add, final)
	return all
}

type addFact = func(kind string, a, b uint64, text string)

func (s *remoteSession) addFacts(add addFact, current bool) {
	add(factSession, uint64(s.group), uint64(s.echoes), s.address)
	if current {
		add(factCurrent, 0, 0, s.address)
	}
	for id, state := range s.outgoing {
		if !current || state == exchangeAbandoned {
			add(factOutgoing, uint64(id), uint64(state), s.address)
		}
	}
	for id, r := range s.incoming {
		if r.stored {
			add(factIncoming, uint64(id), r.sum, s.address)
		}
	}
	for filter, qos := range s.filters {
		add(factFilter, uint64(qos), uint64(len(s.address)), s.address+filter)
	}
}

func (s *retainedState) addFacts(add addFact, final bool) {
	for name := range s.changed {
		add(factChanged, 0, 0, name)
	}
	for sum := range s.refused {
		add(factRefused, sum, 0, "")
	}
	for key := range s.pinned {
		add(factPinned, key, s.values[key].sum, "")
	}
	if s.resend {
		add(factResend, 0, 0, "")
	}
	if s.otherBroker {
		add(factMoved, 0, 0, "")
	}
	if s.isNew {
		add(factNew, 0, 0, "")
	}
	if s.inSnapshot {
		add(factSnapshot, 0, 0, "")
	}
	if !final {
		return
	}
	add(factStopped, uint64(s.stoppedAt), 0, "")
	const perFact = 2048
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(s.values)), perFact) {
		pairs := map[basis][]byte{}
		for _, key := range keys {
			v := s.values[key]
			pairs[v.basis] = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(pairs[v.basis], key), v.sum)
		}
		for how, b := range pairs {
			add(factValues, uint64(how), 0, string(b))
		}
	}
}

// loadState decodes facts. A crash may have left both the old and the new version of a fact.
func loadState(facts []string) *state {
	s := &state{retained: newRetainedState(), asideAt: map[store.Position]bool{}}
	var all []fact
	for _, text := range facts {
		f, ok := parseFact(text)
		if ok && f.kind == factSession && s.sessions.find(f.text) == nil {
			remote := newRemoteSession(f.text, int(f.a))
			remote.echoes = echoBehavior(f.b)
			s.sessions.all = append(s.sessions.all, remote)
		} else if ok {
			all = append(all, f)
		}
	}
	for _, f := range all {
		s.load(f)
	}
	return s
}

func (s *state) load(f fact) {
	address := f.text
	if f.kind == factFilter {
		address = f.text[:min(f.b, uint64(len(f.text)))]
	}
	switch remote := s.sessions.find(address); {
	case f.kind == factAside:
		s.asideAt[store.Position{Queue: store.Queue(f.a), Offset: int64(f.b)}] = false
	case f.kind == factChanged:
		s.retained.changed[f.text] = changeMissed
	case f.kind == factRefused:
		s.retained.refused[f.a] = true
	case f.kind == factPinned:
		s.retained.pinned[f.a], s.retained.values[f.a] = true, value{f.b, basisShown}
	case f.kind == factResend:
		s.retained.resend = true
	case f.kind == factStopped:
		s.retained.stoppedAt = int64(f.a)
	case f.kind == factSnapshot:
		s.retained.inSnapshot = true
	case f.kind == factMoved:
		s.retained.otherBroker = true
	case f.kind == factNew:
		s.retained.isNew = true
	case f.kind == factValues:
		for b := []byte(f.text); len(b) >= 16; b = b[16:] {
			s.retained.values[binary.BigEndian.Uint64(b)] = value{binary.BigEndian.Uint64(b[8:]), basis(min(f.a, uint64(basisDoubtful)))}
		}
	case remote == nil:
	case f.kind == factCurrent:
		s.sessions.current = remote
	case f.kind == factOutgoing && uint16(f.a) != 0:
		remote.outgoing[uint16(f.a)] = max(remote.outgoing[uint16(f.a)], exchange(min(f.b, uint64(exchangeAbandoned))), exchangePublished)
	case f.kind == factIncoming:
		remote.incoming[uint16(f.a)] = receipt{sum: f.b, stored: true}
	case f.kind == factFilter:
		remote.filters[f.text[len(address):]] = byte(f.a)
	}
}

// adopt adds what the local session has recorded. If the state names no current session, as after
// an upgrade or an import, the exchanges are assumed to have begun at firstAddress.
func (s *state) adopt(local *store.Session, firstAddress string) {
	rs, open, aside := &s.sessions, map[uint16]exchange{}, map[store.Position]bool{}
	for _, in := range local.Inflight {
		if _, found := s.asideAt[in.At]; found {
			aside[in.At] = false
		}
		if in.Released {
			open[in.PacketID] = exchangeReceived
		} else if in.QoS == 2 {
			open[in.PacketID] = exchangePublished
		}
	}
	s.asideAt = aside
	if rs.current == nil && len(open)+len(local.Received) > 0 {
		rs.use(firstAddress, true, 0)
	}
	for _, remote := range rs.all {
		for id := range remote.outgoing {
			if open[id] == 0 {
				remote.outgoing[id] = exchangeAbandoned
			}
		}
	}
	for id, state := range open {
		rs.current.outgoing[id] = max(rs.current.outgoing[id], state)
	}
	for _, id := range local.Received {
		r := rs.current.incoming[id]
		r.local = true
		rs.current.incoming[id] = r
	}
}

// save stores the changes of the state, and waits until they are durable. If the store fails, the
// relay continues with the state in memory, because forwarding may be what frees the disk.
func (r *relay) save(final bool) {
	facts := r.facts(final)
	var add, remove []string
	for f := range facts {
		if !r.saved[f] {
			add = append(add, f)
		}
	}
	for f := range r.saved {
		if !facts[f] {
			remove = append(remove, f)
		}
	}
	err := r.Session.SaveFacts(add, remove)
	r.sessions.changed, r.retained.unsaved, r.saveNow = err != nil, false, false
	if err == nil {
		r.saved = facts
		return
	}
	for _, f := range slices.Concat(add, remove) { // each of them may or may not be stored
		r.saved[f] = false
	}
	if r.Session.Connected() {
		r.Log.Warn("failed to store the state of a bridge; will retry", "bridge", r.config.Name, "err", err)
	}
}
