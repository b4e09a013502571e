package admin

import (
	"context"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

// ActionDone is the Reason of the event for an action that has succeeded.
const ActionDone = "done"

// audit records an operator's action in the log and on the Activity page. ctx identifies the
// caller, and err is nil if the action succeeded.
func (a *Admin) audit(ctx context.Context, action, about string, err error) {
	// the value comes from the request and may be megabytes long
	about = fmt.Sprintf("%.1024s", about)
	result := ActionDone
	if err != nil {
		result = fmt.Sprintf("%.1024s", err)
	}

	who := operator.CallerOf(ctx)
	fields := []any{"action", action, "about", about, "who", who.Name, "from", who.From, "result", result}
	if who.Via != "" {
		fields = append(fields, "via", who.Via)
		who.From += " via " + who.Via
	}
	a.opts.Log.Info("operator", fields...)
	a.opts.History.RecordAction(Event{What: action, About: about, User: who.Name, Address: who.From, Reason: result, ByOperator: true})
}

// auditPublish limits the log lines of a back end, which may publish 1,000 times per second.
func (a *Admin) auditPublish(ctx context.Context, action, topic string, err error) {
	if who := operator.CallerOf(ctx); who.Role == operator.Publisher {
		a.publishLog.Info("message published through the API", "topic", topic, "user", who.Name, "from", who.From)
		return
	}
	a.audit(ctx, action, topic, err)
}
