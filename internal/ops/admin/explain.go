package admin

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Explanation follows a message's path to a client step by step, up to the first thing that blocks
// it.
type Explanation struct {
	Steps   []Step `json:"steps" doc:"The findings in the order of a message's path, up to the cause."`
	Cause   string `json:"cause,omitempty" doc:"Why the message does not arrive. Absent if no problem was found."`
	Remedy  string `json:"remedy,omitempty" doc:"How to remove the cause."`
	Unknown string `json:"unknown,omitempty" doc:"What could not be checked, including the nodes that gave no answer. If it is present, the absence of a cause does not mean that the message arrives."`
	Client  string `json:"client,omitempty" doc:"The client ID that was checked, if it was found through the name of its user."`

	Unblocked bool `json:"unblocked,omitempty" doc:"The cause is that the client subscribed after the last message. Nothing blocks the next one."`

	NodeRef // in a cluster, the node that ran the checks

	Coverage *NodeCoverage `json:"coverage,omitempty" doc:"The nodes whose events and subscribers were checked. Absent on a standalone broker."`

	// isAbsent means that the client has neither a connection nor a session, and isUnknown that no
	// node remembers it either. The node that the operator has asked finds that out itself.
	isAbsent, isUnknown bool
}

// Step is the finding of one check.
type Step struct {
	About string `json:"about" enum:"topic,client,filter,delivery" doc:"The part of the path that was checked."`
	Text  string `json:"text" doc:"The finding. The wording can change between versions."`
}

const (
	lookBackEvents = 50        // how many of a client's newest events are examined
	recentWindow   = time.Hour // older events do not explain the current state

	// This many session takeovers within takeoverWindow indicate a duplicate client ID.
	takeoverThreshold = 3
	takeoverWindow    = time.Minute

	timeFormat = time.DateTime + " MST"
)

// Remedies that several checks give.
const (
	lookUpReason = "look up the reason in docs/reference/log-messages.md"
	runDoctor    = "run rocketmqtt doctor to find the cause"
	keepSession  = "connect with clean start off and a session expiry, so that messages are kept while the client is offline"
)

// explainer holds the state of one Explain call. Each of its check methods may add steps, and
// reports whether the message gets past that stage.
type explainer struct {
	a        *Admin
	question explainRequest
	self     NodeRef // zero on a standalone broker
	topic    string  // without a $delayed prefix, once checkTopic has run
	id       string
	now      time.Time
	out      *Explanation
	client   *Client          // nil until checkClient has found it
	lookedUp bool             // findLastMessage has run
	last     *Seen            // the last message on the topic, if one was found; its Time is set
	lastAt   *store.Position  // where that message is in the log, or nil
	logged   []store.Position // of the latest QoS 1 and 2 messages on the topic
	fallback Explanation      // the cause to report if no check fails
}

func (a *Admin) newExplainer(q explainRequest) *explainer {
	e := &explainer{a: a, question: q, topic: q.Topic, id: q.Client, now: time.Now(), out: &Explanation{Steps: []Step{}}}
	if !a.cluster.IsStandalone() {
		e.self = a.cluster.self().NodeRef
	}
	return e
}

func (e *explainer) run() *Explanation {
	var checks []func() bool
	if e.topic != "" {
		checks = append(checks, e.checkTopic, e.checkStore, e.checkReads, e.checkPublishes)
	}
	checks = append(checks, e.noteLostBacklog)
	if e.id != "" {
		checks = append(checks, e.checkTakeovers, e.checkFlapping, e.checkConsumerSession, e.checkOtherNodes, e.checkClient)
	}
	switch {
	case e.question.User != "":
		checks = append(checks, e.explainAbsentUser)
	case e.id == "":
		checks = append(checks, e.noteSubscribers, e.checkWaits, e.checkConsumers, e.checkOtherNodes)
	case e.topic == "":
		checks = append(checks, e.checkWaits, e.checkConsumers, e.checkReads, e.checkRefusals, e.checkSpelling, e.checkBacklog)
	default:
		checks = append(checks, e.checkSubscription, e.checkDrops, e.checkWaits, e.checkConsumers, e.checkDelivery, e.checkBacklog)
	}
	for _, check := range checks {
		if !check() {
			return e.out
		}
	}
	e.stop(e.fallback.Cause, e.fallback.Remedy)
	e.out.Unblocked = e.fallback.Unblocked
	return e.out
}

func (e *explainer) step(about, format string, args ...any) {
	e.out.Steps = append(e.out.Steps, Step{about, fmt.Sprintf(format, args...)})
}

// stop records the cause and its remedy. It returns false, so that a check can return its result
// directly.
func (e *explainer) stop(cause, remedy string) bool {
	e.out.Cause, e.out.Remedy = cause, remedy
	return false
}

// stopAtProblem is like stop. It names the node, because a problem calls it "this node".
func (e *explainer) stopAtProblem(p Problem) bool { return e.stop(attribute(e.self, p.Text), p.Hint) }

// here names the node that runs the checks, which may not be the one that the operator has asked.
func (e *explainer) here() string {
	if e.self == (NodeRef{}) {
		return "this node"
	}
	return e.self.describe()
}

// unknown records something that this node cannot check.
func (e *explainer) unknown(text string) { e.out.addUnknown(text) }

func (x *Explanation) addUnknown(text string) {
	if x.Unknown != "" {
		text = x.Unknown + ". Also, " + text
	}
	x.Unknown = text
}

// unknownElsewhere records something that only the client's own node could check. That node has
// given no answer, or the client has just moved there.
func (e *explainer) unknownElsewhere(what string) {
	e.unknown(fmt.Sprintf("only %s knows %s; run the check again, or on that node", e.client.Node().describe(), what))
}

// atLeast formats a count, which is only a minimum if it includes the evidence of other nodes.
func (e *explainer) atLeast(n int) string {
	if len(e.question.Others) > 0 {
		return "at least " + strconv.Itoa(n)
	}
	return strconv.Itoa(n)
}

func (e *explainer) isRecent(ev *Event) bool { return e.now.Sub(ev.last) < recentWindow }

// ago formats the time since t.
func (e *explainer) ago(t time.Time) string { return roughly(e.now.Sub(t)) + " ago" }

func (e *explainer) checkTopic() bool {
	_, delays := e.a.opts.Sessions.Delays()
	switch {
	case strings.ContainsAny(e.topic, "+#"):
		return e.stop(fmt.Sprintf("%q is a topic filter, not a topic name", e.topic),
			"give the topic exactly as it is published, without + or #")
	case !topic.ValidName(e.topic):
		return e.stop(fmt.Sprintf("%q is not a valid MQTT topic", e.topic), "a topic must be 1 to 65535 bytes of UTF-8, without U+0000")
	case topic.TooDeep(e.topic) && (!delays || !topic.IsDelayed(e.topic)):
		return e.stop("publishes to this topic are refused: "+topic.ErrTooDeep.Error(), "use fewer levels")
	case topic.IsDelayed(e.topic):
		return e.checkDelayedTopic()
	case !router.MayPublish(topic.First(e.topic)):
		if strings.HasPrefix(e.topic, "$SYS/") && e.a.Topic(e.topic) != nil {
			return true // the node publishes it
		}
		return e.stop("clients may not publish to this topic because its first level is reserved", "use a different first level")
	}
	return true
}

// checkDelayedTopic continues with the topic that a message to $delayed/SECONDS/TOPIC arrives on.
func (e *explainer) checkDelayedTopic() bool {
	if _, enabled := e.a.opts.Sessions.Delays(); !enabled {
		e.step("topic", "delayedPublish is off, so this is an ordinary topic and its messages are not delayed")
		return true
	}
	_, inner, err := topic.ParseDelayed(e.topic)
	if err != nil {
		return e.stop("publishes to this topic are refused: "+err.Error(), "publish to a topic such as $delayed/60/fleet/7/set")
	}
	e.step("topic", "messages to this topic are delayed, and then published to %q", inner)
	e.topic = inner
	return e.checkTopic()
}

// checkStore checks that the store accepts messages at all.
func (e *explainer) checkStore() bool {
	err := e.a.opts.Accepting()
	if err == nil {
		if e.a.opts.Sessions.IsDiskSlow() {
			e.unknown("the broker's disk is slow, so recent messages may still be waiting for it")
		}
		return true
	}
	p := health.Of(err, Problem{Hint: runDoctor})
	return e.stop(e.here()+" is not accepting messages: "+p.Text, p.Hint)
}
