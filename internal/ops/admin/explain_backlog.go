package admin

import (
	"cmp"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
)

// observeTime is how long Explain watches a client.
const observeTime = time.Second

// manyUnacknowledged is the number of unacknowledged messages at which Explain watches a client.
const manyUnacknowledged = 10

// checkBacklog checks whether the client keeps up with the messages that are sent to it.
func (e *explainer) checkBacklog() bool {
	c := e.client.Connection
	switch {
	case e.client.State == Offline:
		return e.explainOffline()
	case c == nil:
		e.unknownElsewhere("whether the client keeps up")
		return true
	case (c.Behind || c.Unacknowledged >= c.Window) && !c.Full && e.a.opts.Sessions.IsDiskSlow():
		return e.stop("messages are waiting for the client, and the broker's slow disk may be the reason", health.SlowDisk.Hint)
	case c.Unacknowledged >= c.Window:
		return e.explainFullWindow(c)
	case c.Full:
		return e.stop("the client reads more slowly than messages arrive for it, so its QoS 0 messages are dropped and the others wait",
			"check its program and its network, or subscribe to fewer topics")
	case c.Behind:
		return e.stop(fmt.Sprintf("the client is %d log records behind, and is catching up in order", c.Lag),
			"wait, or make the client acknowledge faster; several clients can split the load with $share/")
	}
	e.step("delivery", "no message is waiting for the client: %d sent on all topics, %d not yet acknowledged", c.Sent, c.Unacknowledged)
	if c.Unacknowledged < manyUnacknowledged {
		return true
	}
	// With a large window, a stuck client is sent messages for a long time before any has to wait.
	if acked, ok := e.countAcknowledgments(); ok && acked == 0 {
		e.unknown(fmt.Sprintf("the client acknowledged no message in the last %s, so %s cannot tell whether they arrive; "+
			"delivery pauses at %d unacknowledged messages", seconds(observeTime), e.here(), c.Window))
	}
	return true
}

func (e *explainer) explainOffline() bool {
	const remedy = "reconnect with the same client ID and clean start off"
	switch ev := e.lastEnd(); {
	case ev != nil && ev.What == session.ReportRefused:
		return e.stop(fmt.Sprintf("the client is offline, and was refused %s: %s", e.when(ev), ev.Reason),
			cmp.Or(ev.Hint, lookUpReason))
	case e.client.Session == nil:
		return e.stop("the client is offline and has no persistent session", keepSession)
	case e.last != nil && e.last.QoS == 0 && !e.isQueued():
		return e.stop("the client is offline, and the last message had QoS 0, which is only delivered to connected clients",
			"publish with QoS 1 or add the topic to queueQos0, and "+remedy)
	case e.last != nil && e.last.Expires != nil && e.last.Expires.Before(e.a.clock().Wall()):
		return e.stop(fmt.Sprintf("the client is offline, and the last message expired at %s, so it will not be delivered",
			e.last.Expires.Format(timeFormat)), drop.Expired.Remedy()+"; then publish the message again, and "+remedy)
	}
	return e.stop("the client is offline, so its messages are kept in its session"+e.describeExpiry()+e.unnamedRefusals(), remedy)
}

// describeExpiry returns a suffix that says how long messages wait, or "" if they do not expire.
func (e *explainer) describeExpiry() string {
	if e.last != nil && e.last.Expires != nil {
		return " until they expire, the last one at " + e.last.Expires.Format(timeFormat)
	}
	if limit := e.a.setting("maxMessageExpiry"); limit != "" && limit != "0" {
		return fmt.Sprintf(" until they expire (maxMessageExpiry=%s); older ones are gone", limit)
	}
	return ""
}

// explainFullWindow measures the client's acknowledgments, because a slow client and a stuck one
// both have a full window.
func (e *explainer) explainFullWindow(c *Connection) bool {
	acked, ok := e.countAcknowledgments()
	switch {
	case !ok:
		e.unknown("the client disconnected during the check; run it again")
		return true
	case acked > 0:
		return e.stop(
			fmt.Sprintf("messages wait their turn, because the client has reached its limit of unacknowledged messages (%d): "+
				"it acknowledged %d in the last %s", c.Window, acked, seconds(observeTime)),
			"make it acknowledge faster, give it a larger Receive Maximum, or split the load with $share/")
	}
	return e.stop(
		fmt.Sprintf("delivery is paused because the client has too many unacknowledged messages (%d): it acknowledged none in the last %s",
			c.Unacknowledged, seconds(observeTime)),
		e.here()+" cannot tell whether the client is slow, asleep or stuck: check that its program is running and sends PUBACK")
}

// countAcknowledgments watches the client, and returns how many deliveries it has completed.
func (e *explainer) countAcknowledgments() (acked uint32, ok bool) {
	c := e.a.opts.Sessions.Client(e.id)
	if c == nil {
		return 0, false
	}
	first, _ := c.State()
	time.Sleep(observeTime)
	s, ok := c.State()
	return s.Acknowledged - first.Acknowledged, ok
}
