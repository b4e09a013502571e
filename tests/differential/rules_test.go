//go:build mosquitto || long

package differential

import (
	"cmp"
	"maps"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// The scripts avoid these bugs of mosquitto 2.0.11, because nothing after them could be compared:
//
//   - A replaced subscription keeps its old No Local option, which violates [MQTT-3.8.4-3]. So
//     noLocal always returns the same value for a given client and filter.
//   - A restart loses shared subscriptions, and MQTT 5 sessions that began with Clean Start and
//     have an expiry, which violates section 4.1.0 of MQTT 5.0. It also loses the fact that a
//     PUBREC arrived, so the PUBLISH is resent, which violates [MQTT-4.3.3-6]. See model.survives
//     and generator.restart.
//   - With queue_qos0_messages, a client that resumes with a Receive Maximum of 1 gets a queued
//     QoS 0 message, but not the QoS 1 message behind it. Those scripts have no such limit.
//
// For the same reason, the scripts avoid one permitted difference in rocketmqtt's behavior. A
// message that is reassigned within a shared subscription (see below) is sent with the
// subscription's current QoS, so each shared filter always uses the same QoS.

// rule is an allowed difference between the brokers. The field why explains when the difference is
// allowed, and apply removes it from an outcome in exactly those cases.
type rule struct {
	name  string
	why   string
	apply func(*outcome)
}

func rules() []rule {
	return []rule{
		{
			"duplicates for overlapping subscriptions",
			"mosquitto sends a message once per matching subscription, while rocketmqtt sends it once per subscription identifier, " +
				"with the highest QoS. A server may do either [MQTT-3.3.4-2] [MQTT-3.3.4-3] (5.0, 3.3.4; 3.1.1, 3.3.5).",
			mergeDuplicates,
		},
		{
			"identifiers of dropped QoS 0 duplicates",
			"When a session resumes, mosquitto has already sent or dropped the duplicates for its QoS 0 subscriptions, " +
				"so it sends only the others. rocketmqtt sends a copy for every subscription identifier [MQTT-3.3.4-5].",
			droppedDuplicates,
		},
		{
			"identifiers of redelivered messages",
			"After the subscriptions change, rocketmqtt resends with the current subscription identifiers and mosquitto with the " +
				"original ones. The specification requires only the same packet identifier [MQTT-4.4.0-1].",
			resentIDs,
		},
		{
			"no matching subscribers",
			"mosquitto reports this with 0x10 in PUBACK, but a server may use 0 instead (5.0, 3.4.2.1).",
			noSubscribers,
		},
		{
			"DISCONNECT on takeover",
			"rocketmqtt sends 0x8E before it closes. mosquitto only closes, which violates [MQTT-3.1.4-3] (5.0, 3.1.4).",
			func(o *outcome) { requireDisconnect(o, connect, mqtt.SessionTakenOver) },
		},
		{
			"DUP after a dropped connection",
			"A message published just after a drop may be sent to the dead connection before the broker notices that it closed. " +
				"The next delivery is then a second attempt and has DUP set [MQTT-3.3.1-1].",
			sentToDeadConnection,
		},
		{
			"order between shared subscriptions",
			"A client with several matching shared subscriptions gets a separate delivery from each, and order is required only " +
				"for non-shared subscriptions [MQTT-4.6.0-6].",
			betweenShares,
		},
		{
			"QoS 0 on a shared subscription",
			"While no member is connected, rocketmqtt keeps QoS 1 and 2 messages for the group regardless of the granted QoS, " +
				"while mosquitto drops those that it would deliver at QoS 0. A server may do either (5.0, 4.1.0, Session State).",
			keptForGroup,
		},
		{
			"DUP on a shared subscription",
			"When a member disconnects, rocketmqtt reassigns its unacknowledged QoS 1 messages to any member as new messages, " +
				"while mosquitto waits for that member and resends them. A server may do either (5.0, 4.8.2).",
			reassigned,
		},
	}
}

// each calls f for every packet of the given type. f may modify the packet.
func each(all *[clients][]packet, kind mqtt.Type, f func(c int, p *packet)) {
	for c := range all {
		for i := range all[c] {
			if p := &all[c][i]; p.kind == kind {
				f(c, p)
			}
		}
	}
}

// counterpart returns the mosquitto packet that corresponds to p. It returns nil if there is no
// such packet or more than one.
func (o *outcome) counterpart(c int, p *packet) (found *packet) {
	for i := range o.mosquitto[c] {
		if q := &o.mosquitto[c][i]; q.kind == p.kind && q.conn == p.conn && q.number == p.number {
			if found != nil {
				return nil
			}
			found = q
		}
	}
	return found
}

func mergeDuplicates(o *outcome) {
	for c := range clients {
		if c == sharer { // both brokers deliver once per shared subscription
			continue
		}
		o.mosquitto[c] = merged(o.mosquitto[c])
		// Otherwise the packets must differ, so that the step waits for the rest of them.
		if o.hasOnlyCopies(c) {
			o.ours[c] = merged(o.ours[c])
		}
	}
}

// hasOnlyCopies reports whether the duplicates that a client got from rocketmqtt have different
// subscription identifiers, and whether the PUBRELs of a message are one for each QoS 2 copy.
func (o *outcome) hasOnlyCopies(c int) bool {
	copies, releases := map[copyKey]int{}, map[copyKey]int{}
	for i, p := range o.ours[c] {
		key := copyKey{c, p.number}
		isSame := func(q packet) bool {
			return q.kind == p.kind && q.conn == p.conn && q.number == p.number && slices.Equal(q.ids, p.ids)
		}
		switch {
		case p.kind == mqtt.PUBREL:
			releases[key]++
		case p.kind == mqtt.PUBLISH && slices.ContainsFunc(o.ours[c][:i], isSame):
			return false
		case p.kind == mqtt.PUBLISH && p.qos == 2:
			copies[key]++
		}
	}

	maps.Copy(o.qos2Copies, copies)
	for key, n := range releases {
		if n != o.qos2Copies[key] {
			return false
		}
	}
	return true
}

// merged replaces the duplicates of each message with a single copy, the first that has the highest
// QoS. It also keeps only one PUBREL per message.
func merged(all []packet) (kept []packet) {
	for _, p := range all {
		if p.kind != mqtt.PUBLISH && p.kind != mqtt.PUBREL {
			kept = append(kept, p)
			continue
		}
		i := slices.IndexFunc(kept, func(q packet) bool { return q.kind == p.kind && q.conn == p.conn && q.number == p.number })
		if i < 0 {
			kept = append(kept, p)
			continue
		}
		ids := append(slices.Clone(kept[i].ids), p.ids...)
		slices.Sort(ids)
		ids = slices.Compact(ids)
		if p.qos > kept[i].qos {
			kept = append(slices.Delete(kept, i, i+1), p)
			i = len(kept) - 1
		}
		kept[i].ids = ids
	}
	return kept
}

func droppedDuplicates(o *outcome) {
	each(&o.ours, mqtt.PUBLISH, func(c int, p *packet) {
		q := o.counterpart(c, p)
		if q == nil || o.sentAt[p.number] == o.i {
			return
		}
		for _, sub := range o.sessions[c].matching(o.messages[p.number].topic) {
			if sub.QoS == 0 && !slices.Contains(q.ids, sub.id) {
				p.ids = slices.DeleteFunc(slices.Clone(p.ids), func(id uint32) bool { return id == sub.id })
			}
		}
	})
}

func resentIDs(o *outcome) {
	// Only mosquitto's DUP flag is tested, because a message that a group reassigns has none.
	paired := map[*packet]bool{} // several groups can deliver the same message
	each(&o.mosquitto, mqtt.PUBLISH, func(c int, q *packet) {
		if !q.dup || o.sessions[c].changed <= o.sentAt[q.number] {
			return
		}
		for i := range o.ours[c] {
			if p := &o.ours[c][i]; p.kind == q.kind && p.conn == q.conn && p.number == q.number && p.qos == q.qos && !paired[p] {
				p.ids, paired[p] = q.ids, true
				return
			}
		}
	})
}

func noSubscribers(o *outcome) {
	each(&o.mosquitto, mqtt.PUBACK, func(_ int, p *packet) {
		if p.code == mqtt.NoMatchingSubscribers {
			p.code = mqtt.Success
		}
	})
}

// requireDisconnect requires rocketmqtt to send a DISCONNECT with the given code on every MQTT 5
// connection that the step closes. It does so by adding such a DISCONNECT to the packets received
// from mosquitto.
func requireDisconnect(o *outcome, op operation, code mqtt.ReasonCode) {
	if o.step.op != op {
		return
	}
	for c := range clients {
		for _, p := range o.mosquitto[c] {
			expected := packet{conn: p.conn, kind: mqtt.DISCONNECT, code: code}
			if p.kind == closed && o.sessions[c].version == mqtt.V5 && o.counterpart(c, &expected) == nil {
				expected.order = expected.orderOn(p.conn)
				o.mosquitto[c] = append(o.mosquitto[c], expected)
			}
		}
	}
}

func sentToDeadConnection(o *outcome) {
	each(&o.ours, mqtt.PUBLISH, func(c int, p *packet) {
		back := o.step.op == connect && o.step.client == c
		if q := o.counterpart(c, p); q != nil && back && !q.dup && o.sentAt[p.number] > o.sessions[c].dropped {
			p.dup = false
		}
	})
}

// betweenShares sorts the messages of each topic that a client receives through several shared
// subscriptions.
func betweenShares(o *outcome) {
	for _, all := range [][]packet{o.mosquitto[sharer], o.ours[sharer]} {
		indexes := map[string][]int{}
		for i := range all {
			if p := &all[i]; p.kind == mqtt.PUBLISH || p.kind == mqtt.PUBREL {
				indexes[p.order] = append(indexes[p.order], i)
			}
		}
		for _, at := range indexes {
			o.sortShares(all, at)
		}
	}
}

// sortShares sorts the packets at the given indexes, which all belong to one topic. It does nothing
// unless several shared subscriptions match that topic or used to match it.
func (o *outcome) sortShares(all []packet, at []int) {
	seen := map[int]bool{}
	several := false
	var packets []packet
	for _, i := range at {
		p := all[i]
		several = several || seen[p.number] || len(o.sessions[sharer].matching(o.messages[p.number].topic)) > 1
		seen[p.number] = true
		packets = append(packets, p)
	}
	if !several {
		return
	}
	slices.SortFunc(packets, func(a, b packet) int {
		return cmp.Or(cmp.Compare(a.number, b.number), cmp.Compare(a.String(), b.String()))
	})
	for k, i := range at {
		all[i] = packets[k]
	}
}

func keptForGroup(o *outcome) {
	if o.queuesQoS0 { // both brokers keep them
		return
	}
	o.ours[sharer] = slices.DeleteFunc(o.ours[sharer], func(p packet) bool {
		return p.kind == mqtt.PUBLISH && p.qos == 0 && o.messages[p.number].qos > 0 && o.sentAt[p.number] < o.i
	})
}

func reassigned(o *outcome) {
	for _, all := range [][]packet{o.mosquitto[sharer], o.ours[sharer]} {
		for i := range all {
			if p := &all[i]; p.kind == mqtt.PUBLISH && p.qos == 1 && o.sentAt[p.number] < o.i {
				p.dup = false
			}
		}
	}
}
