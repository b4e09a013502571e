package model

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// hasCause reports whether the history explains a problem at the time of its diagnosis. The causes
// and durations are those in docs/reference/problems.md. Any other problem has no cause.
func (o *oracle) hasCause(d *diagnosis, p problem) bool {
	const refusalHold, churnHold, sampling = 15 * time.Minute, 15 * time.Second, 15 * time.Second
	local := o.sites[0]
	last := func(hold time.Duration) span { return span{d.from - hold, d.to} }
	now := last(local.grace())
	switch p.Name {
	case "ConnectsRefused":
		return o.mayHaveRefusedConnect(last(refusalHold)) || local.floods.overlaps(last(refusalHold))
	case "PublishesRefused":
		return slices.ContainsFunc(o.devices, func(dev *device) bool {
			return dev.skips.overlaps(last(refusalHold))
		}) || slices.ContainsFunc(o.visits(), func(v *visit) bool {
			return v.accepted() && (v.puback == nil || isFailure(v.puback.Code)) && v.opened.overlaps(last(refusalHold))
		}) || slices.ContainsFunc(o.messages, func(m *message) bool {
			sent := span{m.sent.from, m.publishedAt(local).to}
			return sent.overlaps(last(refusalHold)) && (!o.mayWrite(m, sent).always || o.impaired(local, sent))
		})
	case "SubscriptionsRefused":
		return slices.ContainsFunc(o.subscriptionsAt(local), func(sub *subscription) bool {
			return (sub.certain.from == never && sub.requested.overlaps(last(refusalHold))) || o.mayBeKeptOut(sub, now)
		})
	case "GroupUnattended":
		return o.mayBeUnattended(d, p)
	case "Flapping":
		return slices.ContainsFunc(o.devices, func(dev *device) bool { return p.names(dev.name) && dev.mayFlap(last(churnHold)) })
	case "ShortConnections":
		return slices.ContainsFunc(o.logins, func(l *login) bool { return l.opened.overlaps(last(churnHold)) })
	case "MessagesDropped": // the counters have their own check
		return slices.Concat(local.drops, local.uncounted).overlaps(last(time.Minute + sampling))
	case "BridgeDroppedMessages":
		return slices.Concat(local.drops, local.uncounted).overlaps(last(time.Hour))
	case "BacklogExpiring":
		return o.mayBeExpiring(p, d.span)
	case "MessagesMissed":
		return local.damages.overlaps(span{0, d.to}) || o.mayHaveMissedOffsets(d.to) ||
			slices.ContainsFunc(o.messages, func(m *message) bool { return o.retentionMayDelete(m, span{m.sent.from, d.to}) })
	case "RocketMQLogWentBack":
		return local.truncations.overlaps(last(time.Hour + sampling))
	case "DataDamaged":
		return local.damages.overlaps(span{0, d.to})
	case "StoreFull":
		return local.fills.overlaps(now) || o.crowded.overlaps(now)
	case "DiskNearlyFull":
		const quotaProbe = 30 * time.Second // only a probe shows that a quota has been raised
		return o.mayLackSpace(now) || local.quotas.overlaps(last(quotaProbe+timerSlack))
	case "StoreFailed":
		return local.outages.overlaps(now)
	case "MemoryShort", "NotAcceptingClients":
		return local.shortages.overlaps(now)
	case "RestartRequired":
		return slices.ContainsFunc(o.values, func(s *setting) bool {
			return s.verb() == "broker" && s.from > 0 && s.from <= d.to &&
				(local.clustered || !local.starts.overlaps(span{s.from + 1, d.from}))
		})
	case "SettingsDiffer": // every other change reaches all nodes within one step
		const rolloutStep = 5 * time.Minute
		return local.clustered && strings.HasPrefix(p.Text, "orderedGroups ") &&
			local.unordered.overlaps(now) && local.unordered.overlaps(span{0, d.to - rolloutStep})
	case "BridgeRemoved":
		return slices.ContainsFunc(o.consumers, func(c *consumer) bool {
			return strings.Contains(p.Text, c.subject()) && c.removals.overlaps(now)
		})
	case "BridgeBlocked":
		return o.impaired(local, d.span)
	case "BridgeDown", "BridgeMessagesSetAside", "BridgeSubscriptionRefused", "WebhookRejectsMessages":
		return o.mayWait(d, p)
	case "NotReady", "NodeImpaired", "UsersStale", "UsersUnavailable", "UsersNotSaved",
		"RocketMQUnavailable", "RocketMQNameServersDown", "RocketMQDiskFull",
		"RocketMQBrokerUnavailable", "RocketMQBrokerUnreachable", "RocketMQBrokerFailed":
		return local.clustered && local.outages.overlaps(now)
	case "RocketMQTopicRefused": // every fault "unlisted" also asks for pay
		const refusedTopicHold = 10*time.Minute + sampling
		return o.setup.has("foreign") && local.unreachable.overlaps(last(refusedTopicHold))
	case "SystemLogLagging":
		return local.slowViews.overlaps(now)
	case "RocketMQLessDurable":
		return local.clustered && local.faults.overlaps(now)
	}
	return slices.Contains(waitProblems, p.Name) && (o.impaired(local, d.span) || o.mayWait(d, p))
}

func (p problem) names(subject string) bool { return strings.Contains(p.Text, strconv.Quote(subject)) }

// mayBeUnattended reports whether p names a group none of whose members has certainly been
// connected for the last few seconds.
func (o *oracle) mayBeUnattended(d *diagnosis, p problem) bool {
	const reporting = 5 * time.Second
	local, lately := o.sites[0], span{d.from - reporting, d.to}
	members := where(o.subscriptionsAt(local), func(sub *subscription) bool { return sub.shared() && p.names(sub.name) })
	return len(members) > 0 && (o.impaired(local, lately) || !slices.ContainsFunc(members, func(sub *subscription) bool {
		return sub.certain.surrounds(lately) && sub.session.isConnected(lately) && !o.mayBeKeptOut(sub, lately)
	}))
}

func (o *oracle) mayHaveRefusedConnect(during span) bool {
	return slices.ContainsFunc(o.logins, func(l *login) bool { return !l.admitted() && l.opened.overlaps(during) }) ||
		slices.ContainsFunc(o.visits(), func(v *visit) bool { return !v.accepted() && v.opened.overlaps(during) }) ||
		slices.ContainsFunc(o.devices, func(d *device) bool {
			return slices.ContainsFunc(d.connections, func(c *connection) bool {
				isBanned := c.connack != nil && c.connack.Code == mqtt.Banned
				return c.session == nil && !isBanned && c.opened.overlaps(during)
			})
		})
}

// mayFlap reports whether the device connected within a span, at the end of a quick series.
func (d *device) mayFlap(during span) bool {
	const connects, maxGap = 8, 7 * time.Second
	streak := 0
	for i, c := range d.connections {
		if i > 0 && c.opened.from-d.connections[i-1].opened.to > maxGap {
			streak = 0
		}
		streak++
		if streak >= connects && c.opened.overlaps(during) {
			return true
		}
	}
	return false
}

// mayWait reports whether the subject of a problem had a reason to wait.
func (o *oracle) mayWait(d *diagnosis, p problem) bool {
	local := o.sites[0]
	for _, c := range o.consumers {
		if strings.Contains(p.Text, c.subject()) {
			return o.stalls[c.kind].overlaps(d.span) || (c.kind == bridgeKind && o.setup.number("rate") > 0 && d.from < o.drained)
		}
	}
	return slices.ContainsFunc(o.subscriptionsAt(local), func(sub *subscription) bool {
		dev := sub.session.device
		blamed := p.names(dev.name) || (strings.Contains(p.Text, "for a member") && p.names(sub.name))
		return blamed && dev.absences.overlaps(d.widen(local.lag()))
	})
}
