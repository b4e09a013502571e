//go:build mosquitto || long

package differential

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// outcome holds the packets that the clients received from each broker during one step, and the
// model's state after that step.
type outcome struct {
	*model

	i               int // index of the step
	step            step
	queuesQoS0      bool
	mosquitto, ours [clients][]packet
}

// difference is a mismatch between the two brokers in packets of one kind.
type difference struct{ kind, text string }

func texts(all []difference) string {
	var b strings.Builder
	for _, d := range all {
		b.WriteString(d.text + "\n")
	}
	return b.String()
}

// compare returns the differences between the two brokers, connection by connection. It compares
// packet types, reason codes, Session Present, topic, payload, QoS, DUP, RETAIN, properties,
// subscription identifiers, and whether the connection closes. It also compares the order of
// packets of the same type. For PUBLISH, order matters only among messages with the same topic,
// published QoS and delivered QoS [MQTT-4.6.0-1 to -6]. Values that a broker is free to choose are
// ignored (see packet).
//
// If the map is not nil, compare counts in it how often each rule changed the outcome.
func compare(o outcome, used map[string]int) (differences []difference) {
	for _, r := range rules() {
		if used == nil {
			r.apply(&o)
			continue
		}
		before := o.clone()
		r.apply(&o)
		if !reflect.DeepEqual(before, o) {
			used[r.name]++
		}
	}
	for c := range clients {
		theirs, ours := ordered(o.mosquitto[c]), ordered(o.ours[c])
		orders := maps.Clone(theirs)
		maps.Copy(orders, ours)
		for _, order := range slices.Sorted(maps.Keys(orders)) {
			if !slices.Equal(theirs[order], ours[order]) {
				differences = append(differences, difference{
					kind: strings.Fields(order)[1],
					text: fmt.Sprintf("c%d, connection %s:\n\tmosquitto  %q\n\trocketmqtt %q", c, order, theirs[order], ours[order]),
				})
			}
		}
		if conn, ok := beginsWithConnack(o.ours[c]); !ok {
			differences = append(differences, difference{
				"first packet", fmt.Sprintf("c%d, connection %d: rocketmqtt sent something before CONNACK [MQTT-3.2.0-1]", c, conn),
			})
		}
	}
	return differences
}

func ordered(all []packet) map[string][]string {
	by := map[string][]string{}
	for i := range all {
		by[all[i].order] = append(by[all[i].order], all[i].String())
	}
	return by
}

// beginsWithConnack reports whether every CONNACK is the first packet of its connection. If not, it
// also returns the connection.
func beginsWithConnack(all []packet) (conn int, ok bool) {
	seen := map[int]bool{}
	for i := range all {
		if all[i].kind == mqtt.CONNACK && seen[all[i].conn] {
			return all[i].conn, false
		}
		seen[all[i].conn] = true
	}
	return 0, true
}
