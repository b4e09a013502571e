package bridge

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// maxRemoteSessions limits the sessions that are remembered, unless more addresses are configured.
// At the limit, the one that was used least recently is forgotten.
const maxRemoteSessions = 16

// exchange is what a remote session may know about the packet ID of an outgoing QoS 2 message.
type exchange byte

const (
	exchangePublished exchange = iota + 1 // it may have received the PUBLISH
	exchangeReceived                      // it has sent PUBREC, so only PUBREL may follow
	// The message was completed elsewhere or discarded. Until the ID is released, the session would
	// mistake a new message with that ID for a duplicate.
	exchangeAbandoned
)

// unreleased stands for an incoming QoS 2 message that its remote session has not released.
type unreleased struct {
	sum    uint64 // of the topic and payload, or 0 if a restart has lost it
	local  bool   // the local session holds the packet ID
	stored bool   // it is part of the stored state
}

// remoteSession is the bridge's session at one address.
type remoteSession struct {
	address string // with the client ID
	// Addresses with the same group are believed to lead to the same session. A wrong belief must
	// cost no more than a duplicate or a delay.
	group    int
	outgoing map[uint16]exchange
	incoming map[uint16]unreleased
	filters  map[string]byte // the subscriptions that were requested, with their QoS
	echoes   echoBehavior
	// the last connection had no No Local; this is not stored
	lacksNoLocal bool
}

func newRemoteSession(address string, group int) *remoteSession {
	return &remoteSession{
		address: address, group: group, outgoing: map[uint16]exchange{}, incoming: map[uint16]unreleased{}, filters: map[string]byte{},
	}
}

func (s *remoteSession) hasSharedFilter() bool {
	for filter := range s.filters {
		if _, _, shared, _ := topic.ParseFilter(filter, true); shared {
			return true
		}
	}
	return false
}

// remoteSessions tracks the sessions at all addresses. The local session records the unfinished
// exchanges, and they belong to current. Only what differs from that is stored separately.
type remoteSessions struct {
	all     []*remoteSession // the least recently used comes first
	current *remoteSession   // nil before the first connection
	changed bool             // since the state was saved
}

func (rs *remoteSessions) find(address string) *remoteSession {
	if i := slices.IndexFunc(rs.all, func(s *remoteSession) bool { return s.address == address }); i >= 0 {
		return rs.all[i]
	}
	return nil
}

// use makes the session at an address the current one. present is the Session Present flag. The
// local session must not hold packet IDs of another session. It reports whether the address leads
// to a different broker than the last one.
func (rs *remoteSessions) use(address string, present bool, configured int) (otherBroker bool) {
	last, s := rs.current, rs.find(address)
	if s == nil {
		s = newRemoteSession(address, rs.groupOfNewAddress(present))
	}

	// s moves to the end, so that the limit drops the sessions that were used least recently.
	limit := max(maxRemoteSessions, configured)
	rs.all = append(slices.DeleteFunc(rs.all, func(other *remoteSession) bool { return other == s }), s)
	rs.all = rs.all[max(len(rs.all)-limit, 0):]
	rs.current, rs.changed = s, true

	if !present {
		rs.restartCurrent()
	}
	return last != nil && last.group != s.group
}

// groupOfNewAddress returns the group for an address that the bridge has never used. A session that
// is present there came from another address, which is taken to be the last one.
func (rs *remoteSessions) groupOfNewAddress(present bool) (group int) {
	if rs.current != nil && present {
		return rs.current.group
	}
	for _, other := range rs.all {
		group = max(group, other.group+1)
	}
	return group
}

// restartCurrent forgets the contents of the current session, which the remote broker has lost.
func (rs *remoteSessions) restartCurrent() {
	clear(rs.current.outgoing)
	clear(rs.current.incoming)
	clear(rs.current.filters)

	// The exchanges that began at the group's other addresses are gone too. Continuing one with a
	// PUBREL would lose its message. Their IDs are still released, in case the group is wrong.
	for _, other := range rs.all {
		if other.group != rs.current.group {
			continue
		}
		for id := range other.outgoing {
			other.outgoing[id] = exchangeAbandoned
		}
	}
}

// hasFilter reports whether the session of the current connection is believed to have a
// subscription with at least the given QoS.
func (rs *remoteSessions) hasFilter(filter string, qos byte) bool {
	return slices.ContainsFunc(rs.all, func(s *remoteSession) bool {
		had, found := s.filters[filter]
		return found && had >= qos && s.group == rs.current.group
	})
}

// hasOneBroker reports whether all addresses lead to the same session.
func (rs *remoteSessions) hasOneBroker() bool {
	return !slices.ContainsFunc(rs.all, func(s *remoteSession) bool { return s.group != rs.current.group })
}

// isAt reports whether an exchange has the given state in the session of the current connection.
func (rs *remoteSessions) isAt(id uint16, state exchange) bool {
	return slices.ContainsFunc(rs.all, func(s *remoteSession) bool { return s.group == rs.current.group && s.outgoing[id] == state })
}

// abandon ends the exchanges with the given packet ID, whose message is gone.
func (rs *remoteSessions) abandon(id uint16) (inCurrent bool) {
	for _, s := range rs.all {
		if state := s.outgoing[id]; state != 0 && state != exchangeAbandoned {
			s.outgoing[id], rs.changed, inCurrent = exchangeAbandoned, true, inCurrent || s == rs.current
		}
	}
	return inCurrent
}

// abandoned lists the packet IDs to release on the current connection. With everywhere, that
// includes the IDs of other addresses, because a needless PUBREL is harmless and a missing one is
// not.
func (rs *remoteSessions) abandoned(everywhere bool) (ids []uint16) {
	for _, s := range rs.all {
		for id, state := range s.outgoing {
			if state == exchangeAbandoned &&
				(s == rs.current || (everywhere && !rs.isAt(id, exchangePublished) && !rs.isAt(id, exchangeReceived))) {
				ids = append(ids, id)
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// isDuplicate reports whether an incoming QoS 2 message has been received before [MQTT-4.3.3-10].
// The content has to match too, because a CONNACK that reported a new session may have been lost.
func (rs *remoteSessions) isDuplicate(id uint16, sum uint64, dup bool) bool {
	return slices.ContainsFunc(rs.all, func(s *remoteSession) bool {
		r, held := s.incoming[id]
		if s == rs.current {
			return held && (r.sum == sum || r.sum == 0)
		}
		return held && dup && s.group == rs.current.group && r.sum == sum
	})
}

// release forgets the messages with a packet ID in the current session. It reports whether one of
// them was stored.
func (rs *remoteSessions) release(id uint16) (stored bool) {
	for _, s := range rs.all {
		if s.group == rs.current.group {
			stored = stored || s.incoming[id].stored
			delete(s.incoming, id)
		}
	}
	rs.changed = rs.changed || stored
	return stored
}
