package admin

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/base/textutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// details are the log fields of a report that the diagnostics act on. The strings are truncated,
// but may still be substrings of a large buffer.
type details struct {
	topic, filter string
	rule          string      // the rule that denied the operation, or the error of Validate
	hint          string      // never a part of a large buffer
	user          string      // the name with which a client has failed to log in
	firstLevel    string      // a first-level topic that cannot get a RocketMQ topic
	holder        fair.Holder // of the resource that is full
}

func detailsOf(e *mqtt.Error) (d details) {
	for i := 0; i+1 < len(e.LogFields); i += 2 {
		whole, _ := e.LogFields[i+1].(string)
		value := truncate(whole)
		switch e.LogFields[i] {
		case "topic":
			d.topic = value
		case "filter":
			d.filter = value
		case "rule":
			d.rule = value
		case "hint":
			d.hint = textutil.Truncate(whole, maxOwnText)
		case "user":
			d.user = value
		case "holder":
			d.holder, _ = e.LogFields[i+1].(fair.Holder)
		case "err":
			err, _ := e.LogFields[i+1].(error)
			first, _ := errors.AsType[store.FirstLevelError](err)
			d.firstLevel = truncate(string(first))
			if e.Code == mqtt.PayloadFormatInvalid {
				d.rule = truncate(fmt.Sprint(err))
			}
		}
	}
	return d
}

// subject returns the topic, filter or first-level topic that the report is about, if any.
func (d *details) subject() string { return cmp.Or(d.topic, d.filter, d.firstLevel) }

func (d *details) clone() details {
	return details{
		topic: cloneTruncated(d.topic), filter: cloneTruncated(d.filter), rule: cloneTruncated(d.rule),
		firstLevel: cloneTruncated(d.firstLevel),
	}
}

// hasAllEvents reports whether no disconnect or refusal has been evicted since startup.
func (ev *events) hasAllEvents() bool {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	return !ev.disconnects.overflowed && !ev.refusals.overflowed
}

// newest returns a copy of the disconnect or refusal that occurred last among those that match, or
// nil. match is called with the lock held.
func (ev *events) newest(match func(*Event) bool) (found *Event) {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	for _, r := range []*eventRing{&ev.disconnects, &ev.refusals} {
		for i := range r.length {
			if e := r.at(i); (found == nil || e.last.After(found.last)) && match(e) {
				found = e
			}
		}
	}
	if found == nil {
		return nil
	}
	return new(found.formatted())
}
