package router

// MayPublish reports whether clients may publish to topics with this first level; those of the server are refused. Others that begin with $ are ordinary ones that a
// leading wildcard does not match: firmware made for a cloud publishes there ($oc, $thing, $iothub, $aws, $dp, $sys). What only RocketMQ has for itself
// (topic.Reserved) is no matter of clients.
func MayPublish(first string) bool { return first != "$SYS" && first != "$share" }

// MaySubscribe is MayPublish for the first level of a filter; reading below $SYS is allowed.
func MaySubscribe(first string) bool {
	return first == "$SYS" || MayPublish(first)
}
