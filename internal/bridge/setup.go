package bridge

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// setupTimeout is how long the remote broker may stay silent while requests are unanswered.
const setupTimeout = 30 * time.Second

// phase is the progress of a new remote connection.
type phase byte

const (
	// phaseSettling lasts until the session has answered the packets of the previous connection.
	// Their acknowledgments must not be applied to new messages with the same IDs.
	phaseSettling phase = iota
	// phaseRequesting lasts until the remote broker has answered the bridge's own requests. No
	// messages are sent meanwhile, so the requests can use any packet ID that is not in flight.
	phaseRequesting
	phaseReady
)

// setup is the state of a remote connection's start.
type setup struct {
	phase phase
	began time.Time
	// the remote broker does not have the session of the last connection
	isNewSession bool
	requests     map[uint16]string // the filter or topic of each unanswered request
	lastID       uint16
	echoed       []string // the filters through which the remote broker returns our own messages
	refused      []string // the filters that the remote broker refused
}

// replay tracks which retained messages the remote broker may lack.
type replay struct {
	missed bool // a retained message may have been dropped
	isNew  bool // the local session is new, so it has just delivered all retained messages
}

func (r *relay) continueSetup() {
	s := &r.setup
	if s.phase == phaseSettling {
		if s.isNewSession && len(r.inbox.order) == 0 {
			r.releaseStale()
		}
		if len(r.inbox.order) > 0 {
			return
		}
		s.phase = phaseRequesting
		r.sendRequests()
	}
	if len(s.requests) > 0 {
		return
	}
	s.phase = phaseReady
	if s.isNewSession {
		r.echoes.reset()
	}
	for _, m := range r.outbox.flight {
		if m.stage == stageReleased { // [MQTT-4.4.0-1]
			r.send(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: m.PacketID})
		}
	}
	r.noteRefusedFilters(s.refused)
	r.enter(Connected, nil)
	all := !r.replay.isNew && s.isNewSession || r.replay.missed && r.config.LocalCleanSession
	if all || r.replay.missed {
		r.local.session.ReplayRetained(!all)
	}
	r.replay = replay{}
}

// sendRequests announces the bridge and updates its subscriptions on the remote broker. Each filter
// has its own packet, because some brokers limit the filters per packet.
func (r *relay) sendRequests() {
	c := r.remote
	r.setup.requests, r.setup.lastID = map[uint16]string{}, math.MaxUint16
	if name := r.config.NotificationTopic; r.config.Notifications == NotifyBoth {
		p := &mqtt.Publish{Topic: []byte(name), Payload: []byte("1"), QoS: min(1, c.maxQoS), Retain: c.retain}
		if p.QoS > 0 {
			p.PacketID = r.newRequest(name)
		}
		c.send(p)
	}
	wanted := r.in.subscriptions()
	for _, filter := range slices.Sorted(maps.Keys(wanted)) {
		f := mqtt.SubscribeFilter{Filter: []byte(filter), QoS: min(wanted[filter], c.maxQoS)}
		if c.version == mqtt.V5 {
			f.NoLocal, f.RetainAsPublished = !strings.HasPrefix(filter, "$share/"), true // [MQTT-3.8.3-4]
		}
		c.send(&mqtt.Subscribe{PacketID: r.newRequest(filter), Filters: []mqtt.SubscribeFilter{f}})
	}
	for i := range r.config.Rules {
		// the rule may have had the direction in before
		filter := r.config.Rules[i].remoteFilter()
		if _, subscribed := wanted[filter]; !subscribed && r.config.AttemptUnsubscribe && c.present {
			c.send(&mqtt.Unsubscribe{PacketID: r.newRequest(filter), Filters: [][]byte{[]byte(filter)}})
		}
	}
}

// newRequest returns a packet ID for a request. The remote broker may still know the IDs of the
// messages in the outbox from the previous connection, so those are skipped.
func (r *relay) newRequest(subject string) uint16 {
	s := &r.setup
	inUse := func(m *message) bool { return m.PacketID == s.lastID }
	for s.lastID--; slices.ContainsFunc(r.outbox.queued, inUse) || slices.ContainsFunc(r.outbox.flight, inUse); s.lastID-- {
	}
	s.requests[s.lastID] = subject
	return s.lastID
}

// handleSuback handles a SUBACK or an UNSUBACK.
func (r *relay) handleSuback(a *mqtt.Suback) {
	s := &r.setup
	filter, requested := s.requests[a.PacketID]
	delete(s.requests, a.PacketID)
	if !requested || a.Type != mqtt.SUBACK || len(a.Codes) == 0 {
		return
	}
	if a.Codes[0] >= mqtt.UnspecifiedError {
		s.refused = append(s.refused, filter)
		r.log.Warn("the remote broker refused a subscription of a bridge", "bridge", r.config.Name, "filter", filter,
			"code", a.Codes[0].String())
	} else if !r.remote.hasNoLocal() && !strings.HasPrefix(filter, "$share/") {
		s.echoed = append(s.echoed, filter)
	}
}

// handleStateAck handles the acknowledgment of the bridge's notification.
func (r *relay) handleStateAck(a *mqtt.Ack) {
	name, requested := r.setup.requests[a.PacketID]
	delete(r.setup.requests, a.PacketID)
	if requested && a.Code >= mqtt.UnspecifiedError {
		r.log.Warn("failed to publish the state of a bridge", "bridge", r.config.Name, "topic", name, "err", a.Code.String())
	}
}

// isEchoed reports whether the remote broker sends the bridge's messages on a topic back to it.
func (s *setup) isEchoed(name string) bool {
	return slices.ContainsFunc(s.echoed, func(filter string) bool { return topic.Match(filter, name) })
}

var errClosed = errors.New("the remote broker closed the connection")

// describeLoss adds the address and the likely cause to the error that ended the connection.
func (r *relay) describeLoss(err error) error {
	if errors.Is(err, errClosed) && len(r.setup.requests) > 0 {
		err = fmt.Errorf("%w, so it may not permit the topics %q", err, slices.Sorted(maps.Values(r.setup.requests)))
	}
	return fmt.Errorf("%s: %w", r.config.Addresses[r.address], err)
}

func isEOF(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) }
