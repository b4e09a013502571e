package api

import (
	"context"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// GuardContent removes the payloads and properties from messages unless the caller may read them,
// in which case it logs the access. The logger is rate limited, because an open page reads payloads
// every few seconds.
func GuardContent(ctx context.Context, log *throttle.Logger, about string, messages ...*admin.Seen) {
	who := operator.CallerOf(ctx)
	if who.Role.May(operator.Manage) {
		log.Info("payloads read", "about", fmt.Sprintf("%.1024s", about), "user", who.Name, "from", who.From)
		return
	}
	for _, m := range messages {
		m.HideContent()
	}
}

// EachMessage returns pointers to the messages in the given lists, for GuardContent.
func EachMessage(lists ...[]admin.Seen) (all []*admin.Seen) {
	for _, list := range lists {
		for i := range list {
			all = append(all, &list[i])
		}
	}
	return all
}

// LastMessages returns the last messages of the topics that are not nil, for GuardContent.
func LastMessages(topics []*admin.TopicInfo) (all []*admin.Seen) {
	for _, t := range topics {
		if t != nil {
			all = append(all, &t.Last)
		}
	}
	return all
}

// guardOverview removes the responses of webhook servers unless the caller may read payloads.
func guardOverview(ctx context.Context, o admin.Overview) admin.Overview {
	for i := 0; i < len(o.Problems) && !operator.CallerOf(ctx).Role.May(operator.Manage); i++ {
		o.Problems[i].Response = ""
	}
	return o
}

// guardBridges is like guardOverview.
func guardBridges(ctx context.Context, all []admin.Bridge) []admin.Bridge {
	for i := 0; i < len(all) && !operator.CallerOf(ctx).Role.May(operator.Manage); i++ {
		all[i].Response = ""
	}
	return all
}
