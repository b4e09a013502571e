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
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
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
	if before.Client == "" || (!st.Clustered() && !isBlank) {
		return false, nil
	}
	own := loadState(facts)
	isShared := func(s *remoteSession) bool { return own.sessions.find(s.address) != nil }
	if isBlank {
		isShared = func(s *remoteSession) bool {
			return slices.ContainsFunc(c.Addresses, func(a Address) bool { return c.sessionAt(a) == s.address })
		}
	}
	found, _, err := st.Clients(&store.ClientQuery{Prefix: store.ConsumerPrefix, Limit: maxConsumers})
	for _, info := range found {
		// If the other name is expiring, then this one was missing long enough to be marked.
		isMarked := info.ExpiresAt != 0 && !isBlank
		if info.Client == before.Client || isMarked || store.KindOf(info.Client) != store.KindBridge {
			continue
		}
		s, err := st.Load(info.Client)
		if err != nil {
			return false, err
		} else if s == nil {
			continue
		}
		other := loadState(s.Facts())
		ranLater := other.stoppedAt == 0 || other.stoppedAt > max(own.stoppedAt, before.Created)
		if ranLater && slices.ContainsFunc(other.sessions.all, isShared) {
			return true, nil
		}
	}
	return false, err
}

// showsRun reports whether a fact shows that the bridge has run. There is none if the bridge is
// new, renamed or imported, or if its broker keeps nothing on disk.
func showsRun(text string) bool {
	f, ok := parseFact(text)
	return ok && (f.kind == factSession || f.kind == factRules)
}

// reviewState marks the state as stale if an operator has intervened. It returns false if the
// session has failed.
func (r *relay) reviewState() bool {
	before := &r.Session.Before
	isBlank := !slices.ContainsFunc(slices.Collect(maps.Keys(r.saved)), showsRun)
	rolledBack := slices.Contains(r.marks, store.RolledBackFact)
	backlogChanged := slices.Contains(r.marks, store.StaleFact)
	if backlogChanged || isBlank || r.wasEdited() {
		r.mirror.Distrust(mirror.Lost | mirror.Stale)
	}
	if rolledBack && !backlogChanged { // the remote broker may have newer values
		r.mirror.Distrust(mirror.Stale | mirror.Restored)
	}
	r.state.adopt(before, r.sessionAddress(0))
	r.replayEnds = slices.DeleteFunc(r.replayEnds, func(end store.Position) bool {
		end.Offset--
		return len(before.Inflight) == 0 && cursor.Below(end, before.Cursor)
	})
	// A bridge that has never run has sent nothing, except under another name.
	if ((backlogChanged || rolledBack) && !isBlank) || r.followsOtherName {
		r.replayEnds = r.Session.BacklogEnds()
	}
	// A rewind, a discard and an edit keep the record of the open exchanges intact.
	if rolledBack || isBlank {
		return r.distrustPacketIDs()
	}
	return true
}

func isFingerprint(text string) bool {
	f, _ := parseFact(text)
	return f.kind == factRules
}

func (r *relay) wasEdited() bool {
	if slices.ContainsFunc(r.marks, isFingerprint) {
		return slices.ContainsFunc(r.marks, func(mark string) bool { return isFingerprint(mark) && mark != r.config.fingerprint() })
	}
	// Version 0.4 stored no fingerprint, but the subscriptions show most edits.
	out := map[string]byte{}
	for sub := range r.Session.Before.Filters() {
		out[sub.Filter] = sub.QoS
	}
	last := r.sessions.current
	return !maps.Equal(out, r.out.subscriptions()) || (last != nil && !maps.Equal(last.filters, r.in.subscriptions()))
}

// distrustPacketIDs makes sure that neither side takes a new QoS 2 message for a duplicate. The
// messages in flight may arrive twice instead.
func (r *relay) distrustPacketIDs() bool {
	clear(r.unswept)
	for i := range r.config.Addresses {
		r.unswept[r.sessionAddress(i)] = math.MaxUint16
	}
	for _, s := range r.sessions.all {
		clear(s.incoming)
	}
	return r.releaseLocally(r.Session.Before.Received...)
}

func (r *relay) isUnqueued(rec *store.Record) bool { return min(rec.QoS, r.out.qosOf(rec.Topic)) == 0 }

// findStaleChanges marks the changes that a comparison of the values would undo.
func (r *relay) findStaleChanges() {
	r.Session.EachUnseenDeletion(slices.Collect(maps.Keys(r.out.subscriptions())), func(rec *store.Record) {
		if !r.Session.IsIncoming(rec) && (r.isUnqueued(rec) || cursor.Below(rec.Position, r.replayEnds)) {
			r.mirror.Mark(rec.Topic, mirror.Unsure)
		}
	})
	if len(r.in) > 0 {
		r.Session.EachImportedChange(func(rec *store.Record) {
			if t, _ := r.topicOf(rec.Topic); t.TwoWay {
				r.mirror.Mark(rec.Topic, r.needOfImported(rec))
			}
		})
	}
}

// needOfImported returns the need for a change in an imported backlog, or 0. An export holds only
// unacknowledged messages, so the change counts as new, although the import has set
// store.StaleFact. But a rewind before the export may have added changes that the remote broker has
// replaced since.
func (r *relay) needOfImported(change *store.Record) mirror.Need {
	switch current, err := r.findRetained(change.Topic); {
	case err != nil:
	case r.Session.IsIncoming(current):
		return 0
	case bytes.Equal(current.Payload, change.Payload) && slices.Contains(r.marks, store.StaleFact):
		return mirror.Missed
	case len(current.Payload) == 0 && len(change.Payload) > 0: // either side may have deleted it
		return mirror.Unsure
	}
	return r.needOfBacklog()
}

// findUnseenChanges marks the QoS 0 changes that were made while no node ran the bridge, or just
// before a crash.
func (r *relay) findUnseenChanges() {
	filters, since := slices.Collect(maps.Keys(r.out.subscriptions())), r.Session.Before.Cursor
	mark := func(rec *store.Record) {
		unseen := !cursor.Below(rec.Position, since) && !cursor.Below(rec.Position, r.replayEnds)
		// The embedded store gives a QoS 0 message no offset. After a crash, it is sent again only
		// if that cannot undo a change on the remote broker.
		if since != nil && rec.Offset < 0 {
			source, _ := r.out.translate(rec.Topic)
			unseen = (r.stoppedAt > 0 && rec.Order.Time >= r.stoppedAt) || (r.stoppedAt == 0 && r.in.countRetaining(source) == 0)
		}
		if unseen && r.isUnqueued(rec) && !r.Session.IsIncoming(rec) {
			r.mirror.Mark(rec.Topic, mirror.Missed)
		}
	}
	r.Session.EachUnseenDeletion(filters, mark)
	for _, filter := range filters {
		for after := ""; ; {
			recs, next, err := r.Session.FindRetained(filter, after)
			if err != nil {
				r.mirror.Distrust(mirror.Lost)
			}
			for i := range recs {
				mark(&recs[i])
			}
			after = next
			if next == "" {
				break
			}
		}
	}
}
