package bridge

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/bridge/mirror"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The state of a relay is stored as a set of facts (session.Consumer.SaveFacts), so that a change
// writes only what is new. A fact has the form "kind a b text", where a and b are numbers. A kind
// that is unknown is ignored. store.BridgeID has two more kinds.
const (
	factSession  = "session"  // group, echoBehavior, address
	factCurrent  = "current"  // address
	factOutgoing = "outgoing" // packet ID, exchange, address
	factIncoming = "incoming" // packet ID, unreleased.sum, address
	factFilter   = "filter"   // QoS, length of the address, address and filter
	factAside    = "aside"    // queue and offset of a message that is set aside
	factUnswept  = "unswept"  // an entry of state.unswept
	factReplay   = "replay"   // queue and offset of an entry of syncState.replayEnds
	factRules    = "rules"    // Config.fingerprint
	factStale    = "stale"    // store.StaleFact or store.RolledBackFact
	factStopped  = "stopped"  // state.stoppedAt, after a clean stop

	factChanged = "changed" // a topic with mirror.Missed
	factUnsure  = "unsure"  // a topic with mirror.Unsure
	factRefused = "refused" // the sum of a value
	factResend  = "resend"  // mirror.Lost
	factMoved   = "moved"   // mirror.Moved
	factCompare = "compare" // mirror.Stale
	factRecall  = "recall"  // mirror.Restored
	factValues  = "values"  // basis counted from mirror.Shown, pairs of hashes of topic and value
	factPinned  = "pinned"  // one such pair; only version 0.4 writes it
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
	synced   syncState
	// the messages that are set aside; false until the session has delivered them again
	asideAt map[store.Position]bool
	// By configured address, how many packet IDs have yet to be released (sweep.go).
	unswept   map[string]int
	stoppedAt int64 // store time at which the last relay stopped, or 0 after a crash
	// The facts that review goes by. They stay as they are until its conclusions are stored.
	marks []string

	saveNow bool // the state has to be saved before more is written to the remote broker
}

// syncState is the part of the state that belongs to retainedSync.
type syncState struct {
	mirror *mirror.Mirror
	// The messages below these positions may be in the backlog because an operator put them there.
	replayEnds []store.Position
}

func (s *syncState) isUnsaved() bool { return s.mirror.Unsaved }
func (s *syncState) noteSaved()      { s.mirror.Unsaved = false }

// facts encodes the state. final means that the relay has stopped.
func (s *state) facts(offline, final bool) map[string]bool {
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
	for address, id := range s.unswept {
		add(factUnswept, uint64(id), 0, address)
	}
	for _, end := range s.synced.replayEnds {
		add(factReplay, uint64(end.Queue), uint64(end.Offset), "")
	}
	for _, mark := range s.marks {
		all[mark] = true
	}
	if final {
		add(factStopped, uint64(s.stoppedAt), 0, "")
	}
	addMirrorFacts(add, s.synced.mirror.Save(offline))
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

func addMirrorFacts(add addFact, s mirror.Saved) {
	for name, need := range s.Needs {
		add([...]string{mirror.Unsure: factUnsure, mirror.Missed: factChanged}[need], 0, 0, name)
	}
	for _, sum := range s.Refused {
		add(factRefused, sum, 0, "")
	}
	for doubt, kind := range map[mirror.Doubt]string{
		mirror.Lost: factResend, mirror.Moved: factMoved, mirror.Stale: factCompare, mirror.Restored: factRecall,
	} {
		if s.Doubt&doubt != 0 {
			add(kind, 0, 0, "")
		}
	}
	const perFact = 2048
	for values := range slices.Chunk(s.Values, perFact) {
		pairs := map[mirror.Basis][]byte{}
		for _, v := range values {
			pairs[v.Basis] = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(pairs[v.Basis], v.Key), v.Sum)
		}
		for basis, b := range pairs {
			add(factValues, uint64(basis-mirror.Shown), 0, string(b))
		}
	}
}

func loadMirror(facts []fact, how mirror.Start) *mirror.Mirror {
	s := mirror.Saved{Needs: map[string]mirror.Need{}}
	for _, f := range facts {
		switch f.kind {
		case factChanged:
			s.Needs[f.text] = mirror.Missed
		case factUnsure:
			s.Needs[f.text] = max(s.Needs[f.text], mirror.Unsure)
		case factRefused:
			s.Refused = append(s.Refused, f.a)
		case factResend:
			s.Doubt |= mirror.Lost
		case factMoved:
			s.Doubt |= mirror.Lost | mirror.Moved
		case factCompare:
			s.Doubt |= mirror.Stale
		case factRecall:
			s.Doubt |= mirror.Stale | mirror.Restored
		case factPinned:
			s.Values = append(s.Values, mirror.Value{Key: f.a, Sum: f.b, Basis: mirror.Shown})
		case factValues:
			basis := mirror.Shown + mirror.Basis(min(f.a, uint64(mirror.Assumed-mirror.Shown)))
			for b := []byte(f.text); len(b) >= 16; b = b[16:] {
				key, sum := binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])
				s.Values = append(s.Values, mirror.Value{Key: key, Sum: sum, Basis: basis})
			}
		}
	}
	return mirror.Load(s, how)
}

// loadState decodes facts. A crash may have left both the old and the new version of a fact.
func loadState(facts []string) *state {
	s := &state{unswept: map[string]int{}, asideAt: map[store.Position]bool{}}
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
	how := mirror.Stopped
	if slices.Contains(s.marks, store.RolledBackFact) {
		how = mirror.RolledBack
	} else if s.stoppedAt == 0 {
		how = mirror.Crashed
	}
	s.synced.mirror = loadMirror(all, how)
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
	case f.kind == factUnswept:
		s.unswept[f.text] = max(s.unswept[f.text], int(min(f.a, math.MaxUint16)))
	case f.kind == factReplay:
		s.synced.replayEnds = append(s.synced.replayEnds, store.Position{Queue: store.Queue(f.a), Offset: int64(f.b)})
	case f.kind == factRules || f.kind == factStale:
		s.marks = append(s.marks, f.String())
	case f.kind == factStopped:
		s.stoppedAt = int64(f.a)
	case remote == nil:
	case f.kind == factCurrent:
		s.sessions.current = remote
	case f.kind == factOutgoing && uint16(f.a) != 0:
		remote.outgoing[uint16(f.a)] = max(remote.outgoing[uint16(f.a)], exchange(min(f.b, uint64(exchangeAbandoned))), exchangePublished)
	case f.kind == factIncoming:
		remote.incoming[uint16(f.a)] = unreleased{sum: f.b, stored: true}
	case f.kind == factFilter:
		remote.filters[f.text[len(address):]] = byte(f.a)
	}
}

// adopt adds what the local session has recorded. If the state names no current session, as after
// an upgrade or an import, the exchanges are assumed to have begun at firstAddress.
func (s *state) adopt(local *store.Session, firstAddress string) {
	// The facts are saved lazily, so they may list messages that have been acknowledged since.
	stillAside := map[store.Position]bool{}
	for _, in := range local.Inflight {
		if _, found := s.asideAt[in.At]; found {
			stillAside[in.At] = false
		}
	}
	s.asideAt = stillAside

	rs, open := &s.sessions, openExchanges(local)
	if rs.current == nil && len(open)+len(local.Received) > 0 {
		rs.use(firstAddress, true, 0)
	}

	// The saved state may list an outgoing QoS 2 packet ID whose message the local session no
	// longer has. The remote broker may still hold that ID, and would discard the next message with
	// it as a duplicate. The ID is therefore marked as abandoned, so that a PUBREL precedes its
	// reuse. An ID that is already abandoned keeps the mark even if a newer local message has it
	// (hence max).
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
		r := rs.current.incoming[id] // keeps the sum, if a fact has one
		r.local = true
		rs.current.incoming[id] = r
	}
}

// openExchanges returns the unfinished outgoing QoS 2 exchanges of the local session, by packet ID.
func openExchanges(local *store.Session) map[uint16]exchange {
	open := map[uint16]exchange{}
	for _, in := range local.Inflight {
		if in.Released {
			open[in.PacketID] = exchangeReceived
		} else if in.QoS == 2 {
			open[in.PacketID] = exchangePublished
		}
	}
	return open
}

// hasUnsavedValues reports whether the bridge has gone offline since the last save. A backup from
// an outage needs the remote values to tell which side has changed a topic.
func (r *relay) hasUnsavedValues() bool {
	return r.link.remote == nil && !r.savedOffline && len(r.in) > 0 && len(r.out) > 0
}

// save stores the changes of the state, and waits until they are durable. If the store fails, the
// relay continues with the state in memory, because forwarding may be what frees the disk.
func (r *relay) save(final bool) {
	r.savedOffline = r.link.remote == nil
	facts := r.facts(r.savedOffline, final)
	facts[r.defaultID] = true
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
	r.sessions.changed, r.saveNow = err != nil, false
	r.synced.noteSaved()
	if err == nil {
		r.saved = facts
		if marks := []string{r.config.fingerprint()}; !slices.Equal(r.marks, marks) {
			r.marks = marks
			r.save(final)
		}
		return
	}
	for _, f := range slices.Concat(add, remove) { // each of them may or may not be stored
		r.saved[f] = false
	}
	if r.Session.Connected() {
		r.Log.Warn("failed to store the state of a bridge; will retry", "bridge", r.config.Name, "err", err)
	}
}
