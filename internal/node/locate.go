package node

import (
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// locator returns the function for session.Options.Locate. On RocketMQ, that function describes a
// message's position with the names that RocketMQ's tools and consumers use. For the embedded
// store, locator returns nil.
func (n *Node) locator() func(store.Position) []mqtt.UserProperty {
	if n.rocketmq == nil {
		return nil
	}
	return func(at store.Position) (all []mqtt.UserProperty) {
		location, known := n.rocketmq.Locate(at)
		if !known {
			return nil
		}
		for _, u := range [...][2]string{
			{"topic", location.Topic},
			{"broker", location.Broker},
			{"queue", strconv.Itoa(int(location.Queue))},
			{"offset", strconv.FormatInt(location.Offset, 10)},
		} {
			all = append(all, mqtt.UserProperty{Key: []byte(u[0]), Value: []byte(u[1])})
		}
		return all
	}
}
