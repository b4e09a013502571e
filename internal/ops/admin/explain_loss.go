package admin

import (
	"fmt"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// lostBacklog returns the newest loss of a backlog that concerns the question, or nil. Unlike other
// events it counts at any age, because it is usually noticed when the device returns.
func (e *explainer) lostBacklog() *nodeEvent {
	return e.newest(func(ev *Event) bool {
		switch {
		case ev.What != session.ReportBacklogLost:
			return false
		case e.question.User != "":
			return ev.User == truncate(e.question.User)
		case e.id != "":
			return ev.Client == truncate(e.id)
		}
		return ev.details.topic == truncate(e.topic)
	})
}

// noteLostBacklog mentions the loss of a backlog. checkDrops and explainAbsence decide whether it
// is the cause.
func (e *explainer) noteLostBacklog() bool {
	if ev := e.lostBacklog(); ev != nil {
		e.step("delivery", "%s", e.describeLoss(ev))
	}
	return true
}

func (e *explainer) describeLoss(ev *nodeEvent) string {
	qualifier, count := "", ev.field(session.FieldMessages)
	if count == "" {
		qualifier, count = "at least ", ev.field(session.FieldAtLeast)
	}
	n, _ := strconv.Atoi(count) // a missing count is unknown, like 0
	if n == 0 {
		return fmt.Sprintf("client %q may have lost pending messages %s, because %s; they could not be counted: %s",
			ev.Client, e.when(ev), ev.Reason, ev.field("err"))
	}

	text := fmt.Sprintf("client %q lost %s%s %s, because %s", ev.Client, qualifier, plural(n, "pending message"), e.when(ev), ev.Reason)
	if group := ev.field("group"); group != "" {
		text += "; it was the last member of " + group
	}
	return text + fmt.Sprintf("; the first topic was %q", ev.details.topic)
}

// field returns the value of one of the event's fields, or "".
func (e *Event) field(name string) string {
	for _, f := range e.Fields {
		if f.Name == name {
			return f.Value
		}
	}
	return ""
}
