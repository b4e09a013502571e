package router

import "github.com/rocketmqtt/rocketmqtt/internal/store"

// MayPublish reports whether clients may publish to topics with the given first level. Only $SYS,
// $share and the first level of imported messages are reserved.
//
// Other names that begin with $ are ordinary topics, except that a leading wildcard does not match
// them. They are allowed because firmware written for cloud services publishes to $oc, $thing,
// $iothub, $aws, $dp and $sys. Names that only RocketMQ reserves (topic.Reserved) are allowed too.
func MayPublish(first string) bool {
	return first != "$SYS" && first != "$share" && first != store.ReservedLevel
}

// MaySubscribe is like MayPublish for the first level of a filter, but also allows $SYS.
func MaySubscribe(first string) bool {
	return first == "$SYS" || MayPublish(first)
}
