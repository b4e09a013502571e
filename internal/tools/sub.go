package tools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

const (
	// no more retained messages are expected once none has arrived for this long
	retainedTimeout = time.Second
	// maxRemovals limits the deletions of --remove-retained that wait for the send window.
	maxRemovals     = 1 << 22
	historyProperty = "rocketmqtt-from"
	caughtUpTopic   = "$SYS/caught-up"
)

var errTimeout error = &failure{status: exitTimeout, stderr: "Timed out\n"}

// subscriber is the handler of sub.
type subscriber struct {
	*session
	counted  int
	done     bool  // no more messages are wanted
	replayed bool  // the broker has accepted --from
	err      error // reported after the session has ended cleanly
	// rejected is the error for a filter that the broker has rejected. It is only a warning if the
	// other filters deliver all wanted messages before the connection ends.
	rejected error
}

func subscribe(ctx context.Context, o *options) error {
	if o.Mosquitto && o.noRetained && o.retainedOnly {
		return &failure{status: exitFailed, stderr: "\nError: Combining '-R' and '--retained-only' makes no sense.\n", loud: true}
	}
	s, err := newSession(o)
	if err != nil {
		return err
	}
	if o.wait > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, o.wait, errTimeout)
		defer cancel()
	}
	h := &subscriber{session: s}
	s.handler = h
	err = s.run(ctx, h.shouldRetry)
	switch {
	case h.err != nil:
		return h.err
	case h.done && len(s.inFlight)+len(s.queued) == 0:
		if h.rejected != nil {
			o.warn("rocketmqtt: warning: %v\n", h.rejected)
		}
		return nil
	case h.rejected != nil:
		return h.rejected
	case ctx.Err() == nil:
		return err
	case o.Mosquitto && !s.everOnline:
		return &failure{status: exitInterrupted}
	}
	return context.Cause(ctx)
}

// shouldRetry reports whether to connect again after err.
func (s *subscriber) shouldRetry(err error) bool {
	var refused *client.Refusal
	var dial dialError
	switch {
	case s.closing || s.done || s.err != nil || s.rejected != nil:
		return false
	case s.untilCaughtUp && s.from != "" && s.replayed:
		return false // a new session would catch up without the rest of the replay
	case s.Mosquitto:
		return isConnectionLoss(err) && (s.everOnline || !errors.As(err, &dial))
	case !s.everOnline:
		return false
	case errors.As(err, &refused):
		return isTransient(refused.Code)
	}
	return true
}

// isTransient reports whether a retry may succeed after the broker has sent this reason code.
func isTransient(code mqtt.ReasonCode) bool {
	return slices.Contains([]mqtt.ReasonCode{
		mqtt.ServerUnavailable, mqtt.ServerBusy, mqtt.ServerShuttingDown, mqtt.KeepAliveTimeout,
		mqtt.ConnectionRateExceeded, mqtt.UseAnotherServer, mqtt.UnspecifiedError,
	}, code)
}

// isConnectionLoss reports whether err is a failure of the network, as opposed to a refusal.
func isConnectionLoss(err error) bool {
	var f *failure
	var dial dialError
	return errors.As(err, &dial) || (errors.As(err, &f) && f.stderr == textLost && !isTLSAlert(err))
}

// fail ends the session, and returns err so that the last message is not acknowledged.
func (s *subscriber) fail(err error) error {
	s.err = cmp.Or(s.err, err)
	return err
}

func (s *subscriber) connected() {
	p := s.propertiesOf("subscribe")
	packet := &mqtt.Subscribe{PacketID: s.nextID(), SubscriptionID: p.number("subscription-identifier", 0), User: p.users()}
	if s.from != "" && !s.replayed {
		packet.User = append(packet.User, mqtt.UserProperty{Key: []byte(historyProperty), Value: []byte(s.from)})
	}
	f := mqtt.SubscribeFilter{QoS: byte(s.qos)}
	if s.version == mqtt.V5 {
		const never = 2 // Retain Handling option that suppresses retained messages
		f.RetainAsPublished, f.RetainHandling = s.retainAsPublished, byte(never*bit(s.noRetained || s.from != ""))
	}
	for _, filter := range s.topics {
		f.Filter = []byte(filter)
		packet.Filters = append(packet.Filters, f)
		s.trace("sending SUBSCRIBE (Mid: %d, Topic: %s, QoS: %d, Options: 0x%02x)", packet.PacketID, filter, f.QoS,
			bit(f.RetainAsPublished)<<3|int(f.RetainHandling)<<4)
	}
	if s.untilCaughtUp {
		// A broker that knows the topic grants QoS 0 instead. Any other would never send a message.
		packet.Filters = append(packet.Filters, mqtt.SubscribeFilter{Filter: []byte(caughtUpTopic), QoS: 1})
	}
	s.out = append(s.out, packet)
	for _, filter := range s.unsubscribe {
		u := &mqtt.Unsubscribe{PacketID: s.nextID(), Filters: [][]byte{[]byte(filter)}, User: s.propertiesOf("unsubscribe").users()}
		s.send(u, "UNSUBSCRIBE (Mid: %d, Topic: %s)", u.PacketID, filter)
	}
	s.idle = nil
}

func (s *subscriber) subscribed(ack *mqtt.Suback) error {
	if ack.Type == mqtt.UNSUBACK || s.done {
		return nil
	}
	reportsCaughtUp := false
	if n := len(s.topics); s.untilCaughtUp && len(ack.Codes) > n {
		reportsCaughtUp, ack.Codes = ack.Codes[n] == mqtt.Success, ack.Codes[:n]
	}
	codes := make([]string, len(ack.Codes))
	for i, code := range ack.Codes {
		codes[i] = strconv.Itoa(int(code))
	}
	if !s.quiet {
		s.debugf("Subscribed (mid: %d): %s", ack.PacketID, strings.Join(codes, ", "))
	}
	refused := slices.IndexFunc(ack.Codes, func(c mqtt.ReasonCode) bool { return c >= mqtt.UnspecifiedError })
	if !slices.ContainsFunc(ack.Codes, func(c mqtt.ReasonCode) bool { return c < mqtt.UnspecifiedError }) {
		s.finishing = s.Mosquitto
		s.warn("All subscription requests were denied.\n")
	}
	echoed := slices.ContainsFunc(ack.User, func(u mqtt.UserProperty) bool { return string(u.Key) == historyProperty })
	switch {
	case refused >= 0 && refused < len(s.topics) && !s.Mosquitto:
		what := fmt.Sprintf("the broker rejected the subscription to %q", s.topics[refused])
		err := &client.Refusal{What: what, Code: ack.Codes[refused], Reason: ack.Reason}
		if s.version == mqtt.V5 && isTransient(err.Code) {
			return err // connect again
		}
		s.rejected = err
	case s.from != "" && !s.replayed && !echoed:
		s.err = badSetup("", errors.New("--from: this broker does not support replaying stored messages"))
	case s.untilCaughtUp && !reportsCaughtUp:
		s.err = badSetup("", errors.New("--until-caught-up: this broker does not support "+caughtUpTopic))
	}
	s.replayed = true // after a reconnect, the stored messages would be printed twice
	s.done = s.err != nil
	if s.done || s.exitAfterSubscribe || s.rejected != nil {
		s.finishing = true
	}
	s.expectRetained()
	return nil
}

// expectRetained restarts the wait for the next retained message. mosquitto_sub has no such
// timeout, and waits for a live message instead.
func (s *subscriber) expectRetained() {
	if s.retainedOnly && !s.Mosquitto && !s.untilCaughtUp {
		s.idle = time.After(retainedTimeout)
	}
}

// wantsMessages reports whether to print further messages. After -E or a rejected filter, the
// subcommand still prints the messages that arrive before the broker closes the connection.
func (s *subscriber) wantsMessages() bool {
	return !s.done && (!s.closing || s.exitAfterSubscribe || s.rejected != nil)
}

func (s *subscriber) received(m *message) error {
	if s.done { // a QoS 2 message that was released too late
		return nil
	}
	if s.untilCaughtUp && string(m.Topic) == caughtUpTopic {
		s.done, s.finishing = s.rejected == nil, true
		return nil
	}
	if s.retainedOnly && !m.Retain {
		// Our own deletions come back as live messages, possibly before the last retained one.
		if !s.untilCaughtUp && (s.Mosquitto || !s.removeRetained || len(m.Payload) > 0) {
			s.done, s.finishing = true, true
		}
		return nil
	}
	if s.idle != nil {
		defer s.expectRetained() // printing may block
	}
	if (s.noRetained && m.Retain) || s.ignores(string(m.Topic)) {
		return nil
	}
	// With --retain-as-published, a deletion comes back with the retain flag.
	if s.removeRetained && m.Retain && len(m.Payload) > 0 {
		if len(s.queued) >= maxRemovals {
			return s.fail(fmt.Errorf("%d deletions are waiting for the broker: use a narrower topic filter", maxRemovals))
		}
		s.queued = append(s.queued, &mqtt.Publish{Topic: slices.Clone(m.Topic), QoS: 1, Retain: true})
		s.sendQueued()
	}
	if s.chance >= everyMessage || rand.IntN(everyMessage) < s.chance {
		if _, err := s.Stdout.Write(s.line(m, time.Now())); err != nil {
			return s.fail(err)
		}
	}
	s.counted++
	if s.counted == s.count {
		s.done, s.finishing = true, true
	}
	return nil
}

// published handles the answer to a deletion by --remove-retained.
func (s *subscriber) published(_ *mqtt.Publish, ack *mqtt.Ack) error {
	if ack.Code >= mqtt.UnspecifiedError && !s.Mosquitto {
		return s.fail(&client.Refusal{What: "the broker refused to delete a retained message", Code: ack.Code, Reason: ack.Reason})
	}
	return nil
}
