package admin

import (
	"context"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
)

// ActionDone is the Reason of the event for an action that has succeeded.
const ActionDone = "done"

// auditSubject is what an action was about.
type auditSubject struct {
	text    string  // for the log and Event.About
	target  *Target // nil unless the action was applied to clients or users
	remarks []EventField
}

// about returns the subject of an action on something other than clients or users.
func about(text string) auditSubject { return auditSubject{text: text} }

func aboutClient(id string) auditSubject {
	return auditSubject{text: id, target: newTarget(health.ClientSubject, id)}
}

func aboutUsers(names ...string) auditSubject {
	return auditSubject{text: SummarizeUsers(names), target: newTarget(health.UserSubject, names...)}
}

// withUsers adds a remark that names some users, unless there are none.
func (s auditSubject) withUsers(field string, names []string) auditSubject {
	if len(names) > 0 {
		s.remarks = append(s.remarks, EventField{field, SummarizeUsers(names)})
	}
	return s
}

// audit records an operator's action in the log and on the Activity page. ctx identifies the
// caller, and err is nil if the action succeeded.
func (a *Admin) audit(ctx context.Context, action string, s auditSubject, err error) {
	// the value comes from the request and may be megabytes long
	text := fmt.Sprintf("%.1024s", s.text)
	result := ActionDone
	if err != nil {
		result = fmt.Sprintf("%.1024s", err)
	}

	who := operator.CallerOf(ctx)
	fields := []any{"action", action, "about", text, "who", who.Name, "from", who.From, "result", result}
	if who.Via != "" {
		fields = append(fields, "via", who.Via)
		who.From += " via " + who.Via
	}
	for _, remark := range s.remarks {
		fields = append(fields, remark.Name, remark.Value)
	}
	a.opts.Log.Info("operator", fields...)

	a.opts.History.RecordAction(Event{
		What: action, About: text, Target: s.target, Fields: s.remarks, User: who.Name, Address: who.From, Reason: result, ByOperator: true,
	})
}

// auditPublish limits the log lines of a back end, which may publish 1,000 times per second.
func (a *Admin) auditPublish(ctx context.Context, action, topic string, err error) {
	if who := operator.CallerOf(ctx); who.Role == operator.Publisher {
		a.publishLog.Info("message published through the API", "topic", topic, "user", who.Name, "from", who.From)
		return
	}
	a.audit(ctx, action, about(topic), err)
}
