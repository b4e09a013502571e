package bridge

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/bridge/mirror"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
)

// No Local can hide the bridge's own values from its snapshots. After a restore, those may be newer
// than the values here, which would replace them. Before it compares, the relay therefore reads the
// values of its two-way rules once more, under another client ID.

const (
	maxRecalls     = 5 // attempts
	recallInterval = 5 * time.Second
)

var errSameSession = errors.New("the remote broker may give every client ID the session of the bridge")

// recall is the progress of that reading.
type recall struct {
	attempt  *recallAttempt // nil unless one is in progress
	attempts int
	due      time.Time
	done     bool
}

type recallAttempt struct {
	values chan *mqtt.Publish // closed at its end
	err    error              // written before that
}

func (s *retainedSync) awaitsRecall() bool {
	return s.mirror.Doubts(mirror.Restored) && !s.recall.done && s.conn.noLocal && len(s.twoWayFilters()) > 0
}

// twoWayFilters returns the remote subscriptions that can match a message of the bridge.
func (s *retainedSync) twoWayFilters() (filters []string) {
	for filter := range s.in.subscriptions() {
		if slices.ContainsFunc(s.config.Rules, func(rule Rule) bool {
			return rule.Out && s.config.OutgoingRetain && topic.Overlaps(filter, rule.remoteFilter())
		}) {
			filters = append(filters, filter)
		}
	}
	return filters
}

// recalledValues starts an attempt if one is due. It returns nil unless the values can be used now.
// The connection has to be ready.
func (s *retainedSync) recalledValues(ctx context.Context) <-chan *mqtt.Publish {
	c := &s.recall
	if s.mirror.Phase() != mirror.Comparing || !s.awaitsRecall() || s.now.Before(c.due) {
		return nil
	}
	if c.attempt == nil {
		c.attempt = s.link.startRecall(ctx, s.twoWayFilters())
	}
	return c.attempt.values
}

// handleRecalled handles a value, or the end of an attempt if p is nil.
func (s *retainedSync) handleRecalled(p *mqtt.Publish) {
	if c := &s.recall; p == nil {
		err := c.attempt.err
		c.attempt, c.attempts, c.due = nil, c.attempts+1, time.Now().Add(recallInterval)
		c.done = err == nil || forbidsRecall(err) || c.attempts == maxRecalls
		if c.done && err != nil {
			s.warnOfRecall(err)
		}
		return
	}
	name, mapped := s.in.translate(string(p.Topic))
	t, source := s.topicOf(name)
	if !mapped || source != string(p.Topic) || s.store.Admit(p, name) != nil || !p.Retain {
		return
	}
	rec, err := s.findRetained(name)
	here := s.describe(rec)
	// A value is recalled only once, so it must not lose to a change that is merely assumed.
	pending, busy, unknown := s.findChanges(t)
	here.Pending, here.Busy = pending && unknown == nil, busy
	if sum := valueOf(name, p.Payload); err == nil && s.mirror.Recall(t, sum, here) {
		err = s.store.RecoverRetained(p, name)
		if err != nil {
			s.mirror.Forget(name)
		}
	}
	if err != nil {
		s.warnOfRecall(err)
	}
}

// forbidsRecall reports whether another attempt would fail in the same way.
func forbidsRecall(err error) bool {
	temporary := []mqtt.ReasonCode{mqtt.ServerUnavailable, mqtt.ServerBusy, mqtt.QuotaExceeded, mqtt.ConnectionRateExceeded}
	refusal, refused := errors.AsType[*client.Refusal](err)
	return (refused && !slices.Contains(temporary, refusal.Code)) || errors.Is(err, errSameSession)
}

func (s *retainedSync) warnOfRecall(err error) {
	s.log.Warn("failed to read back the retained messages of a restored bridge", "bridge", s.config.Name, "err", err)
}

// startRecall reads the remote values in the background, on a connection of its own.
func (l *link) startRecall(ctx context.Context, filters []string) *recallAttempt {
	config, t, address := *l.config, l.remote.terms, l.remote.address
	suffix := "-" + rand.Text()[:6]
	// A chosen ID stays whole, because its permissions may depend on that.
	if config.HostID != nil && config.HostID.Unique {
		config.ClientID = cutID(config.ClientID, maxPortableID-len(suffix))
	}
	config.ClientID, config.Notifications, t.private = config.ClientID+suffix, NotifyNone, false
	config.RemoteIsRocketmqtt = config.RemoteIsRocketmqtt && l.remote.isRocketmqtt
	d := &dialer{config: &config, maxPacket: l.dialer.maxPacket, dialTCP: l.dialer.dialTCP}

	a := &recallAttempt{values: make(chan *mqtt.Publish)}
	l.workers.Go(func() {
		defer close(a.values)
		var conn *remote
		conn, a.err = d.connectAside(ctx, address, t)
		if a.err == nil {
			a.err = conn.readRetained(ctx, filters, a.values)
		}
	})
	return a
}

// connectAside opens a clean session beside that of the bridge. Some brokers replace the client ID
// with the user name, so it first makes sure that a clean start deletes no session.
func (d *dialer) connectAside(ctx context.Context, address int, t terms) (*remote, error) {
	c, err := d.connect(ctx, address, t)
	if err != nil || d.config.CleanSession {
		return c, err
	}
	_ = c.nc.Close()
	if c.present {
		return nil, errSameSession
	}
	d.config.CleanSession = true
	return d.connect(ctx, address, t)
}

// readRetained subscribes, passes on the retained messages, and closes the connection. They end
// with the marker or, without one, when two pings in a row have brought none.
func (c *remote) readRetained(ctx context.Context, filters []string, values chan<- *mqtt.Publish) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = c.nc.Close() }) // also interrupts a read

	// At QoS 0, the values need no acknowledgments.
	for i, filter := range filters {
		c.send(&mqtt.Subscribe{PacketID: uint16(i + 1), Filters: []mqtt.SubscribeFilter{{Filter: []byte(filter)}}})
	}
	markerID := uint16(len(filters) + 1)
	if c.isRocketmqtt {
		c.askForMarker(markerID, time.Now())
	}

	// A broker may answer a ping while it is still loading the values, so one quiet round trip is
	// not enough. c.isRocketmqtt becomes false if the marker is refused.
	const enoughQuietPings = 2
	quietPings := 0
	for c.marker.isPending() || (!c.isRocketmqtt && quietPings < enoughQuietPings) {
		if quietPings > 0 {
			time.Sleep(snapshotGap)
		}
		c.send(wire.Ping{})
		if _, err := c.nc.Write(c.out); err != nil {
			return err
		}
		c.out = nil

		gotValue, err := c.passValuesUntilPong(ctx, markerID, values)
		if err != nil {
			return err
		}
		quietPings++
		if gotValue {
			quietPings = 0
		}
	}
	return nil
}

// passValuesUntilPong reads up to the next PINGRESP, and passes on the retained messages.
func (c *remote) passValuesUntilPong(ctx context.Context, markerID uint16, values chan<- *mqtt.Publish) (gotValue bool, err error) {
	for {
		_ = c.nc.SetDeadline(time.Now().Add(c.timeout))
		f, err := readFrame(c.in, c.limit)
		switch {
		case err != nil || f.Type == mqtt.PINGRESP:
			return gotValue, err
		case f.truncated:
		case f.Type == mqtt.SUBACK:
			a := &mqtt.Suback{Type: mqtt.SUBACK}
			if a.Decode(c.version, f.Flags, f.body) == nil && a.PacketID == markerID {
				c.checkMarkerGrant(a)
			}
		case f.Type == mqtt.PUBLISH:
			// Live messages do not count, or a busy topic would keep the reading from ending.
			p := new(mqtt.Publish)
			if p.Decode(c.version, f.Flags, f.body) != nil || c.marker.receive(p) || !p.Retain {
				continue
			}
			select {
			case values <- p:
				gotValue = true
			case <-ctx.Done():
			}
		}
	}
}
