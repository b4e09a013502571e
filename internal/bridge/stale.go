package bridge

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/bridge/mirror"
	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This file finds out what has happened to a bridge while no relay was running.

// fingerprint returns the fact that identifies the settings that decide which value belongs where.
func (c *Config) fingerprint() string {
	text := fmt.Sprintln(c.ClientID, c.OutgoingRetain)
	for i := range c.Rules {
		text += c.Rules[i].String() + "\n"
	}
	for _, a := range c.Addresses {
		text += a.HostPort + "\n"
	}
	return fact{kind: factRules, a: xxhash.Sum64String(text)}.String()
}

// followsOtherName reports whether a bridge with another name may have used one of the remote
// sessions since this one stopped. The mark of a removal usually says so. But a cluster takes
// minutes to notice a removal, and an imported session has that mark in any case.
func (c *Config) followsOtherName(st consumer.Store, before *store.Session, facts []string) (bool, error) {
	const maxConsumers = 1000
	isBlank := !slices.ContainsFunc(facts, showsRun)
	if before.Client == "" { // a new session has no backlog that the other name could have sent
		return false, nil
	}
	if !st.Clustered() && !isBlank { // the mark of a removal is reliable
		return false, nil
	}

	own := loadState(facts)
	isShared := func(s *remoteSession) bool { return own.sessions.find(s.address) != nil }
	if isBlank { // it has no record of its remote sessions, so the configured ones stand in
		isShared = func(s *remoteSession) bool {
			return slices.ContainsFunc(c.Addresses, func(a Address) bool { return c.sessionAt(a) == s.address })
		}
	}

	found, _, listErr := st.Clients(&store.ClientQuery{Prefix: store.ConsumerPrefix, Limit: maxConsumers})
	for _, info := range found {
		isOtherBridge := info.Client != before.Client && store.KindOf(info.Client) == store.KindBridge
		// If the other name is expiring, then this one was missing long enough to be marked.
		isMarked := info.ExpiresAt != 0 && !isBlank
		if !isOtherBridge || isMarked {
			continue
		}
		s, err := st.Load(info.Client)
		if err != nil {
			return false, err
		}
		if s == nil { // it was deleted after the listing
			continue
		}

		// A bridge without the time of its stop has crashed or is still running.
		other := loadState(s.Facts())
		ranLater := other.stoppedAt == 0 || other.stoppedAt > max(own.stoppedAt, before.Created)
		if ranLater && slices.ContainsFunc(other.sessions.all, isShared) {
			return true, nil
		}
	}
	return false, listErr
}

// showsRun reports whether a fact shows that the bridge has run. There is none if the bridge is
// new, renamed or imported, or if its broker keeps nothing on disk.
func showsRun(text string) bool {
	f, ok := parseFact(text)
	return ok && (f.kind == factSession || f.kind == factRules)
}

// downtime is what has happened to a bridge since its last relay ended.
type downtime struct {
	before    *store.Session // the session as it was found
	stoppedAt int64          // as in state

	isBlank          bool // see showsRun
	edited           bool
	backlogChanged   bool // store.StaleFact
	rolledBack       bool // store.RolledBackFact
	followsOtherName bool // see Config.followsOtherName
}

// hasUnknownPacketIDs reports whether the record of the open exchanges may be incomplete. A rewind,
// a discard and an edit keep it intact.
func (d *downtime) hasUnknownPacketIDs() bool { return d.rolledBack || d.isBlank }

// review finds out whether an operator has intervened. It has to precede adopt.
func (s *state) review(c *Config, before *store.Session, followsOtherName bool) downtime {
	return downtime{
		before:           before,
		stoppedAt:        s.stoppedAt,
		isBlank:          !slices.ContainsFunc(before.Facts(), showsRun),
		edited:           s.wasEdited(c, before),
		backlogChanged:   slices.Contains(s.marks, store.StaleFact),
		rolledBack:       slices.Contains(s.marks, store.RolledBackFact),
		followsOtherName: followsOtherName,
	}
}

func isFingerprint(text string) bool {
	f, _ := parseFact(text)
	return f.kind == factRules
}

func (s *state) wasEdited(c *Config, before *store.Session) bool {
	if slices.ContainsFunc(s.marks, isFingerprint) {
		return slices.ContainsFunc(s.marks, func(mark string) bool { return isFingerprint(mark) && mark != c.fingerprint() })
	}
	// Version 0.4 stored no fingerprint, but the subscriptions show most edits.
	had := map[string]byte{}
	for sub := range before.Filters() {
		had[sub.Filter] = sub.QoS
	}
	out, in := routesOf(c.Rules)
	last := s.sessions.current
	return !maps.Equal(had, out.subscriptions()) || (last != nil && !maps.Equal(last.filters, in.subscriptions()))
}

// distrustPacketIDs makes sure that neither side takes a new QoS 2 message for a duplicate. The
// messages in flight may arrive twice instead. The caller has to release the incoming packet IDs
// in the local session.
func (s *state) distrustPacketIDs(c *Config) {
	clear(s.unswept)
	for _, a := range c.Addresses {
		s.unswept[c.sessionAt(a)] = math.MaxUint16
	}
	for _, remote := range s.sessions.all {
		clear(remote.incoming)
	}
}

// oldBacklog is the backlog that the session had when it was attached; see session.Consumer.
type oldBacklog interface {
	BacklogEnds() []store.Position
	EachUnseenDeletion(filters []string, visit func(*store.Record))
	EachImportedChange(visit func(*store.Record))
}

// start is the first event. It marks the state as stale if an operator has intervened, and finds
// the changes that the session will not deliver. It may block.
func (s *retainedSync) start(past downtime, b oldBacklog) {
	if past.backlogChanged || past.isBlank || past.edited {
		s.mirror.Distrust(mirror.Lost | mirror.Stale)
	}
	if past.rolledBack && !past.backlogChanged { // the remote broker may have newer values
		s.mirror.Distrust(mirror.Stale | mirror.Restored)
	}

	if imported, found := past.before.Imported(); found {
		s.importedEnds = []store.Position{{Queue: imported.Queue, Offset: imported.To}}
	}
	s.replayEnds = slices.DeleteFunc(s.replayEnds, func(end store.Position) bool {
		end.Offset--
		return len(past.before.Inflight) == 0 && end.Below(past.before.Cursor)
	})
	// A bridge that has never run has sent nothing, except under another name.
	if ((past.backlogChanged || past.rolledBack) && !past.isBlank) || past.followsOtherName {
		s.replayEnds = b.BacklogEnds()
	}

	if s.config.OutgoingRetain && s.isStale() {
		s.findStaleChanges(past, b)
	} else if s.config.OutgoingRetain {
		s.findUnseenChanges(past, b)
	}
}

// isStale reports whether an operator has intervened, and no scan has compared all topics since.
func (s *retainedSync) isStale() bool { return s.mirror.Doubts(mirror.Stale) }

func (s *retainedSync) isUnqueued(rec *store.Record) bool {
	return min(rec.QoS, s.out.qosOf(rec.Topic)) == 0
}

// findStaleChanges marks the changes that a comparison of the values would undo.
func (s *retainedSync) findStaleChanges(past downtime, b oldBacklog) {
	b.EachUnseenDeletion(slices.Collect(maps.Keys(s.out.subscriptions())), func(rec *store.Record) {
		if !s.store.IsIncoming(rec) && (s.isUnqueued(rec) || rec.Below(s.replayEnds)) {
			s.mirror.Mark(rec.Topic, mirror.Unsure)
		}
	})
	if len(s.in) > 0 {
		b.EachImportedChange(func(rec *store.Record) {
			if t, _ := s.topicOf(rec.Topic); t.TwoWay {
				s.mirror.Mark(rec.Topic, s.needOfImported(rec, past.backlogChanged))
			}
		})
	}
}

// needOfImported returns the need for a change in an imported backlog, or 0. An export holds only
// unacknowledged messages, so the change counts as new, although the import has set
// store.StaleFact. But a rewind before the export may have added changes that the remote broker has
// replaced since.
func (s *retainedSync) needOfImported(change *store.Record, backlogChanged bool) mirror.Need {
	switch current, err := s.findRetained(change.Topic); {
	case err != nil:
	case s.store.IsIncoming(current):
		return 0
	case bytes.Equal(current.Payload, change.Payload) && backlogChanged:
		return mirror.Missed
	case len(current.Payload) == 0 && len(change.Payload) > 0: // either side may have deleted it
		return mirror.Unsure
	}
	return s.needOfBacklog()
}

// findUnseenChanges marks the QoS 0 changes that were made while no node ran the bridge, or just
// before a crash.
func (s *retainedSync) findUnseenChanges(past downtime, b oldBacklog) {
	// The session delivers the queued changes itself, and an incoming change must not be sent back.
	mark := func(rec *store.Record) {
		if s.isUnseen(rec, &past) && s.isUnqueued(rec) && !s.store.IsIncoming(rec) {
			s.mirror.Mark(rec.Topic, mirror.Missed)
		}
	}

	// A deletion leaves no retained message, so only the log shows it.
	filters := slices.Collect(maps.Keys(s.out.subscriptions()))
	b.EachUnseenDeletion(filters, mark)
	for _, filter := range filters {
		s.eachRetained(filter, mark)
	}
}

// isUnseen reports whether a change has to be treated as one that the last relay did not get.
func (s *retainedSync) isUnseen(rec *store.Record, past *downtime) bool {
	cursor := past.before.Cursor
	if cursor == nil || rec.Offset >= 0 {
		// A replayed change may be old, and would win its conflict if it counted as missed.
		return !rec.Below(cursor) && !rec.Below(s.replayEnds)
	}

	// The embedded store gives a QoS 0 message no offset, so its time has to decide. A crash leaves
	// no time to compare it with. The value is then sent again only if that cannot undo a change on
	// the remote broker.
	if past.stoppedAt == 0 {
		source, _ := s.out.translate(rec.Topic)
		return s.in.countRetaining(source) == 0
	}
	return past.stoppedAt > 0 && rec.Order.Time >= past.stoppedAt
}

// eachRetained calls visit for the local retained messages that match a filter. If the store fails,
// a change may go unnoticed, so all topics have to be compared later.
func (s *retainedSync) eachRetained(filter string, visit func(*store.Record)) {
	for after := ""; ; {
		recs, next, err := s.store.FindRetained(filter, after)
		if err != nil {
			s.mirror.Distrust(mirror.Lost)
		}
		for i := range recs {
			visit(&recs[i])
		}
		if next == "" {
			return
		}
		after = next
	}
}
