package node

import (
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// locator is session.Options.Locate: in front of RocketMQ a message's place has the names that RocketMQ's tools and consumers know.
func (p *Node) locator() func(store.Position) []mqtt.UserProperty {
	if p.rocketmq == nil {
		return nil
	}
	return func(at store.Position) (all []mqtt.UserProperty) {
		place, known := p.rocketmq.Locate(at)
		if !known {
			return nil
		}
		for _, u := range [...][2]string{
			{"topic", place.Topic}, {"broker", place.Broker}, {"queue", strconv.Itoa(int(place.Queue))}, {"offset", strconv.FormatInt(place.Offset, 10)},
		} {
			all = append(all, mqtt.UserProperty{Key: []byte(u[0]), Value: []byte(u[1])})
		}
		return all
	}
}
