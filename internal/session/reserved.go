package session

import (
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
)

// Publishable reports whether clients may publish to the topic name, subject to their permissions.
// It rejects the server's own topics and the first-level topic reserved, if that is not empty. A
// leading slash does not bypass reserved, because both forms map to the same RocketMQ topic.
func Publishable(name, reserved string) bool {
	if !router.MayPublish(topic.First(name)) {
		return isBridgeState(name)
	}
	return reserved == "" || topic.First(strings.TrimPrefix(name, "/")) != reserved
}

// isBridgeState reports whether name has the form $SYS/broker/connection/<client ID>/state. A
// mosquitto bridge publishes a retained 1 there when it connects, and 0 as its will. This is the
// only $SYS topic that clients may publish to, because such a bridge cannot connect otherwise.
func isBridgeState(name string) bool {
	rest, found := strings.CutPrefix(name, "$SYS/broker/connection/")
	id, found2 := strings.CutSuffix(rest, "/state")
	return found && found2 && id != ""
}
