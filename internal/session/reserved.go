package session

import (
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
)

// Publishable reports whether clients may publish to a topic, subject to their permissions. It
// rejects the server's own topics. If reserved is not empty, it also rejects topics with that first
// level. A leading slash does not bypass this check, because both forms map to the same RocketMQ
// topic.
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
