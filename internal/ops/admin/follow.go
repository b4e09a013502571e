package admin

import (
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/trace"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Following is what somebody follows, and what was noted.
type Following struct {
	Rules    []FollowRule      `json:"rules" doc:"What is followed now. Messages that were noted before are kept."`
	Messages []FollowedMessage `json:"messages" doc:"The newest first."`
}

// FollowRule chooses messages by client, by topic, or by both.
type FollowRule struct {
	Client string    `json:"client,omitempty" doc:"Publisher or subscriber."`
	Filter string    `json:"filter,omitempty" doc:"Topic filter."`
	Until  time.Time `json:"until"`
}

// FollowedMessage is the way of one message over this node.
type FollowedMessage struct {
	Topic string         `json:"topic,omitempty"`
	From  string         `json:"from,omitempty" doc:"Client id of the publisher; missing when it published at another node, or is an application."`
	Place string         `json:"place,omitempty" doc:"Where the message is stored: the same at every node."`
	Steps []FollowedStep `json:"steps"`
}

// FollowedStep is one station of it.
type FollowedStep struct {
	Time    time.Time `json:"time"`
	Station string    `json:"station" enum:"received,refused,stored,waits,excluded,dropped,sent,acknowledged"`
	Client  string    `json:"client,omitempty"`
	QoS     byte      `json:"qos"`
	Detail  string    `json:"detail,omitempty"`
}

// Follow has the stations of messages noted from now on, for minutes; 0: the usual time.
func (a *Admin) Follow(client, filter string, minutes int) (FollowRule, error) {
	r := trace.Rule{Client: client, Filter: filter}
	if minutes > 0 {
		r.Until = time.Now().Add(time.Duration(minutes) * time.Minute)
	}
	r, err := a.opts.Follow.Follow(r)
	if err != nil {
		return FollowRule{}, &Error{Kind: Invalid, Title: "this cannot be followed", Detail: err.Error()}
	}
	return FollowRule(r), nil
}

// Unfollow ends that.
func (a *Admin) Unfollow(client, filter string) { a.opts.Follow.End(client, filter) }

// Following lists what is followed, and the last messages, limit at most.
func (a *Admin) Following(limit int) Following {
	out := Following{Rules: []FollowRule{}, Messages: []FollowedMessage{}}
	for _, r := range a.opts.Follow.Rules() {
		out.Rules = append(out.Rules, FollowRule(r))
	}
	for _, m := range a.opts.Follow.Messages(limit) {
		one := FollowedMessage{Topic: m.Topic, From: m.From, Place: a.placeName(m.At)}
		for _, s := range m.Steps {
			one.Steps = append(one.Steps, FollowedStep{s.Time, string(s.Station), s.Client, s.QoS, s.Detail})
		}
		out.Messages = append(out.Messages, one)
	}
	return out
}

// placeName is what people call the place of a message: "offset 12", or "topic fleet, broker broker-a, queue 3, offset 12".
func (a *Admin) placeName(at store.Position) string {
	if at.Offset < 0 {
		return ""
	}
	if a.opts.Locate != nil {
		var parts []string
		for _, u := range a.opts.Locate(at) {
			parts = append(parts, string(u.Key)+" "+string(u.Value))
		}
		return strings.Join(parts, ", ")
	}
	return "offset " + strconv.FormatInt(at.Offset, 10)
}
