package session

import (
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
)

// Publishable reports whether name is no topic of the server's: clients may publish there, if they have the right to. What is below reserved is refused behind a slash
// as well, since on RocketMQ that is the same topic; empty: there is none.
func Publishable(name, reserved string) bool {
	if !router.MayPublish(topic.First(name)) {
		return isBridgeState(name)
	}
	return reserved == "" || topic.First(strings.TrimPrefix(name, "/")) != reserved
}

// isBridgeState reports whether name is the topic on which a bridge of mosquitto's says, retained, that it is connected (1), and by its will that it is not
// any more (0): $SYS/broker/connection/<its client id>/state. It is the only topic below $SYS that clients write, and without it no such bridge connects.
func isBridgeState(name string) bool {
	rest, found := strings.CutPrefix(name, "$SYS/broker/connection/")
	id, found2 := strings.CutSuffix(rest, "/state")
	return found && found2 && id != ""
}
