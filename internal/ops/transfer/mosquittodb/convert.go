package mosquittodb

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Options modify a conversion.
type Options struct {
	// Saved is when mosquitto wrote the file, or the zero Time if that is unknown.
	Saved time.Time
	// Incomplete converts a file in spite of ErrIncomplete.
	Incomplete bool
	// Doubt, if not nil, is called with the error that Incomplete overrides.
	Doubt func(error)
	// Bridges maps the names of the configured outgoing bridges to their remote client IDs. The
	// queue of each of mosquitto's bridges goes to the bridge with the same name or ID.
	Bridges map[string]string
	// LocalIDs maps each local_clientid to the name of its bridge.
	LocalIDs map[string]string
	// Anonymous says that clients may connect without a user name; see forgetRepeatedUsers.
	Anonymous bool
}

type converter struct {
	*database
	Options
	w *exportfile.Writer[storeID]
}

// Convert writes the contents of a mosquitto.db to w as an export. If the file is invalid, it
// writes nothing.
func Convert(w io.Writer, file *io.SectionReader, o Options) error {
	db, err := scan(file)
	if err != nil {
		return err
	}
	if err := db.checkComplete(); err != nil && !o.Incomplete {
		return err
	} else if err != nil && o.Doubt != nil {
		o.Doubt(err)
	}
	if o.Anonymous {
		db.forgetRepeatedUsers()
	}
	header := exportfile.Header{ID: hex.EncodeToString(db.sum), Source: fmt.Sprintf("mosquitto.db, version %d", db.version)}
	header.Stopped = !db.autosave
	c := converter{database: db, Options: o, w: exportfile.NewWriter[storeID](w, header)}
	// The Writer keeps its first error, so only Finish has to be checked.
	for _, kind := range db.unknownChunks {
		_ = c.w.LeaveOut("chunk", fmt.Sprint("type ", kind), "its type is unknown")
	}
	for _, step := range []func() error{c.routeUnreleased, c.writeSessions, c.writeRetained} {
		if err := step(); err != nil {
			return err
		}
	}
	return c.w.Finish()
}

// routeUnreleased queues the incoming QoS 2 messages that wait for PUBREL for their subscribers.
// mosquitto would do so when PUBREL arrives. This broker routes a message before it sends PUBREC,
// and the publisher may already have received that.
func (c *converter) routeUnreleased() error {
	for _, publisher := range c.clients {
		for _, d := range publisher.deliveries {
			l := c.messages[d.id]
			if !d.awaitsPubrel() || l == nil {
				continue
			}
			m, err := c.read(l)
			if err != nil {
				return err
			}
			if m.retain {
				c.retained[m.topic] = m.id // writeRetained skips an empty payload
			}
			c.route(&m)
		}
	}
	return nil
}

// awaitsPubrel is false for a queued message, which has no PUBREC yet. Its publisher resends it.
func (d *delivery) awaitsPubrel() bool {
	return d.incoming && d.qos == 2 && d.state != stateQueued && d.packetID != 0
}

func (c *converter) route(m *message) {
	served := map[string]bool{} // shared subscriptions, each of which gets the message once
	for _, subscriber := range c.clients {
		d := delivery{id: m.id, state: stateQueued}
		for _, s := range subscriber.subscriptions {
			_, filter, shared, err := topic.ParseShare(s.Filter)
			if err != nil || s.QoS == 0 || served[s.Filter] || (s.NoLocal && subscriber.id == m.source) || !topic.Match(filter, m.topic) {
				continue
			}
			served[s.Filter] = shared
			d.qos, d.retain = max(d.qos, s.QoS), d.retain || (s.RetainAsPublished && m.retain)
		}
		if d.qos > 0 {
			subscriber.deliveries = append(subscriber.deliveries, d)
		}
	}
}

func (c *converter) writeSessions() error {
	for _, cl := range c.clients {
		var bridgeID *store.BridgeID
		switch bridge := c.bridgeOf(cl.id); {
		case bridge != "":
			// mosquitto's default contains its host name, which a new container does not have.
			bridgeID = &store.BridgeID{}
			if id, ok := strings.CutPrefix(cl.id, bridgePrefix); ok && strings.HasSuffix(id, "."+bridge) && exportfile.ValidString(id) {
				bridgeID.ClientID = id
			}
			cl.clientChunk = clientChunk{id: store.ConsumerPrefix + bridge, user: store.ConsumerPrincipal, expiry: exportfile.NeverExpires}
		case cl.id == "" || !exportfile.ValidString(cl.id):
			_ = c.w.LeaveOut("session", cl.id, "its client ID is invalid")
			continue
		case cl.looksLikeBridge():
			_ = c.w.LeaveOut("session", cl.id, "it belongs to a bridge that is not in this configuration")
			continue
		case cl.expiry == 0:
			_ = c.w.LeaveOut("session", cl.id, "it ended with its connection, or belongs to a bridge that is not in this configuration")
			continue
		}
		if cl.lacksSubscriptions() {
			_ = c.w.LeaveOut("subscription", cl.id, "the client has queued messages, but the file has none of its subscriptions; "+
				"mosquitto does not save shared ones")
		}
		s := c.sessionOf(cl)
		s.Bridge = bridgeID
		_ = c.w.Write(exportfile.Record{Session: s})
		if err := c.writeDeliveries(cl); err != nil {
			return err
		}
	}
	return nil
}

// bridgeOf returns the name of the bridge whose local session has the given client ID, or "". The
// default ID is "local." and the remote client ID, which defaults to the host name, a dot and the
// name.
func (c *converter) bridgeOf(id string) (found string) {
	if name := c.LocalIDs[id]; name != "" {
		return name
	}
	remote, ok := strings.CutPrefix(id, bridgePrefix)
	for name, clientID := range c.Bridges {
		if ok && remote == clientID {
			return name
		}
		if ok && strings.HasSuffix(remote, "."+name) && len(name) > len(found) {
			found = name
		}
	}
	return found
}

// looksLikeBridge reports whether cl has the default ID and the subscription options of a bridge's
// local session. No client would ever resume it, so it would collect messages forever.
func (cl *client) looksLikeBridge() bool {
	for _, s := range cl.subscriptions {
		if !s.NoLocal || !s.RetainAsPublished {
			return false
		}
	}
	return cl.expiry != 0 && len(cl.subscriptions) > 0 && strings.HasPrefix(cl.id, bridgePrefix)
}

func (c *converter) sessionOf(cl *client) *exportfile.Session {
	s := &exportfile.Session{Client: cl.id, User: cl.user, AnyUser: cl.user == "", Expiry: cl.expiry, Expires: cl.expires}
	// mosquitto removes expired sessions every second. An earlier time is left over from a previous
	// disconnect of a client that was connected when the file was saved.
	if s.Expires.Before(c.Saved.Add(-2 * time.Second)) {
		s.Expires = time.Time{}
	}
	for _, sub := range cl.subscriptions {
		if sub.Validate() != nil {
			_ = c.w.LeaveOut("subscription", cl.id+": "+sub.Filter, "it has more than 128 levels, or its filter or options are invalid")
			continue
		}
		s.Subscriptions = append(s.Subscriptions, sub)
	}
	for _, d := range cl.deliveries {
		if d.awaitsPubrel() {
			s.Received = append(s.Received, d.packetID)
		}
	}
	return s
}

// writeDeliveries writes a client's outgoing messages. mosquitto assigns a packet ID when it queues
// a message, but the ID matters only if the client may have seen it.
func (c *converter) writeDeliveries(cl *client) error {
	var inflight, queued []delivery
	ids := map[uint16]bool{0: true}
	for _, d := range cl.deliveries {
		switch {
		case d.incoming:
		case d.state != stateQueued && d.qos > 0 && !ids[d.packetID]:
			inflight, ids[d.packetID] = append(inflight, d), true
		default:
			d.packetID = 0
			queued = append(queued, d)
		}
	}
	for _, d := range slices.Concat(inflight, queued) {
		p := exportfile.Pending{QoS: min(d.qos, 2), Retain: d.retain, PacketID: d.packetID}
		var err error
		if p.QoS == 2 && p.PacketID != 0 && (d.state == stateResendPubrel || d.state == stateWaitForPubcomp) {
			p.Released = true
			err = c.w.Write(exportfile.Record{Pending: &p})
		} else {
			err = c.w.WritePending(p, d.id, func() (exportfile.Content, error) {
				_, content, err := c.load(d.id)
				return content, err
			})
		}
		if errors.Is(err, errUnusable) {
			err = c.w.LeaveOut("pending message", cl.id, errUnusable.Error())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *converter) writeRetained() error {
	for _, name := range slices.Sorted(maps.Keys(c.retained)) {
		m, content, err := c.load(c.retained[name])
		switch {
		case errors.Is(err, errUnusable):
			err = c.w.LeaveOut("retained message", name, errUnusable.Error())
		case err == nil && len(m.payload) > 0:
			r := &exportfile.Retained{Content: content, QoS: min(m.qos, 2)}
			if m.source != "" {
				r.Origin = xxhash.Sum64String(m.source)
			}
			err = c.w.Write(exportfile.Record{Retained: r})
		}
		if err != nil {
			return err
		}
	}
	c.reportUnlisted()
	return nil
}

// reportUnlisted names the topics that have a message with RETAIN, but no retained message. If the
// message is also queued for a client, a complete file can have them, so they are not an error.
func (c *converter) reportUnlisted() {
	unlisted := map[string]bool{}
	for _, l := range c.messages {
		if _, found := c.retained[l.topic]; l.retain && !found && !c.cleared[l.topic] {
			unlisted[l.topic] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(unlisted)) {
		_ = c.w.LeaveOut("retained message", name, "the file no longer lists it as retained, so it was deleted or the file is truncated")
	}
}

var errUnusable = errors.New("it is missing from mosquitto.db, its topic has more than 128 levels, or its topic or properties are invalid")

func (c *converter) load(id storeID) (m message, content exportfile.Content, err error) {
	l := c.messages[id]
	if l == nil {
		return m, content, errUnusable
	}
	m, err = c.read(l)
	if err != nil {
		return m, content, err
	}
	content, err = exportfile.NewContent(m.topic, m.payload, m.properties, m.expires)
	if err != nil || content.Validate() != nil || topic.TooDeep(m.topic) {
		return m, content, errUnusable
	}
	content.SetPublisher(m.source, m.user)
	return m, content, nil
}
