package view

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// Load returns a session and its Head, or nil if the session does not exist. r must be a snapshot
// or have no concurrent writers. Session.SentUpTo comes from the last Detach. If the client is
// connected, Session.Cursor includes the last checkpoint of the run in which it connected.
func Load(r pebble.Reader, client string) (*store.Session, *Head, error) {
	w, err := read(r, client)
	if err != nil || w == nil {
		return nil, nil, err
	}
	return w.load(), &w.head, nil
}

// HashSession returns a hash of everything that the view stores under a session's keys.
func HashSession(r pebble.Reader, client string) (uint64, error) {
	h := xxhash.New()
	err := kv.Each(r, namePrefix(nil, keySession, client), func(key, value []byte) error {
		_, _ = h.Write(key) // cannot fail
		_, _ = h.Write(value)
		return nil
	})
	return h.Sum64(), err
}

// sessionState holds everything that the view stores under a session's keys. It excludes the state
// of the session's groups.
type sessionState struct {
	head     Head
	progress progress
	// qos2 lists the outgoing QoS 2 messages in resend order: PUBRELs in the order of their
	// PUBRECs, then PUBLISHes in the order in which they were sent [MQTT-4.6.0-1], [MQTT-4.6.0-4].
	qos2 []outgoingQoS2
	// session has only some of its fields set: Client, Will, and the lists Subscriptions, Received,
	// Pending and Sent2, which are in key order. The load method fills in the rest.
	session store.Session
}

// read decodes all keys of a session and applies the last checkpoint of its run. It returns nil if
// the session does not exist.
func read(r pebble.Reader, client string) (*sessionState, error) {
	w, found := &sessionState{session: store.Session{Client: client}}, false
	prefix := namePrefix(nil, keySession, client)
	err := kv.Each(r, prefix, func(key, value []byte) error {
		found = true
		return w.decodePart(key[len(prefix):], value)
	})
	if err == nil {
		err = w.progress.resolve(r, &w.head)
	}
	if err != nil {
		return nil, fmt.Errorf("read session %.200q: %w", client, err)
	}
	if !found {
		return nil, nil
	}
	slices.SortFunc(w.qos2, outgoingQoS2.compare)
	return w, nil
}

// decodePart decodes one value of the session. key must not include the session's prefix.
func (w *sessionState) decodePart(key, value []byte) error {
	if len(key) == 0 {
		return store.ErrCorrupt
	}
	s, d := &w.session, Decoder{B: value}
	switch part, key := key[0], key[1:]; part {
	case partHead:
		w.head.read(&d)
	case partProgress:
		w.progress.read(&d)
	case partFilter:
		s.Subscriptions = append(s.Subscriptions, d.subscription())
	case partReceived:
		if len(key) != 2 {
			return store.ErrCorrupt
		}
		s.Received = append(s.Received, binary.BigEndian.Uint16(key))
	case partPending:
		s.Pending = append(s.Pending, d.intent())
	case partQoS2:
		w.qos2 = append(w.qos2, d.outgoingQoS2())
	case partWill:
		s.Will = d.Will()
	case partSent2:
		if len(key) != 8 {
			return store.ErrCorrupt
		}
		s.Sent2 = append(s.Sent2, store.Position{Queue: store.Queue(binary.BigEndian.Uint64(key)), Offset: d.Int()})
	default:
		return store.ErrCorrupt
	}
	return d.end()
}

// load fills in the remaining fields of w.session and returns it.
func (w *sessionState) load() *store.Session {
	out, h, p := &w.session, &w.head, &w.progress
	out.Principal, out.Expiry, out.ExpiresAt = h.Principal, h.Expiry, h.ExpiresAt
	out.Connected, out.Stopped, out.Created, out.WillAt = h.Connected, h.Stopped, h.Created, h.WillDue
	out.Cursor, out.Follows, out.SentUpTo, out.SentEarly = p.cursor, p.follows, p.sentUpTo, p.sentEarly
	out.Inflight = w.inflight()
	return out
}

// inflight lists the in-flight outgoing messages in the order in which they must be resent.
func (w *sessionState) inflight() (list []store.Inflight) {
	n, taken := 0, map[uint16]bool{}
	for i := range w.qos2 {
		taken[w.qos2[i].PacketID] = true
	}
	for ; n < len(w.qos2) && w.qos2[n].Released; n++ {
		list = append(list, w.qos2[n].Inflight)
	}
	for _, in := range w.progress.inflight {
		// If a QoS 2 message has reused the packet ID, the QoS 1 message was acknowledged after the
		// last Progress.
		if !taken[in.PacketID] {
			list = append(list, in)
		}
	}
	for ; n < len(w.qos2); n++ {
		list = append(list, w.qos2[n].Inflight)
	}
	return list
}
