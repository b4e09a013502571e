package topic

import "strings"

// P2P parses a point-to-point topic name of the form first/p2p/client, which may have further
// levels. A leading slash is ignored, as in the Java proxy
// (org.apache.rocketmq.mqtt.common.util.TopicUtils.isP2P). ok reports whether the second level is
// "p2p". client is a substring of name, and is empty if the name has no third level.
func P2P(name string) (client string, ok bool) {
	_, second, _ := strings.Cut(strings.TrimPrefix(name, "/"), "/")
	level, rest, _ := strings.Cut(second, "/")
	if level != "p2p" {
		return "", false
	}
	client, _, _ = strings.Cut(rest, "/")
	return client, true
}

// Addressee returns the ID of the client that receives messages on this topic without subscribing,
// or "" if there is none. It recognizes the same names as P2P, and also /p2p/client/. A message has
// that topic if a RocketMQ application sent it to the client's light message queue (LMQ). The
// result is a substring of name, so nothing is allocated.
func Addressee(name string) string {
	if private, ok := strings.CutPrefix(name, "/p2p/"); ok {
		client, _, _ := strings.Cut(private, "/")
		return client
	}
	client, _ := P2P(name)
	return client
}

// AddressedTo returns a filter that matches every topic that is addressed to client.
func AddressedTo(client string) string { return "+/p2p/" + client + "/#" }

// Addressable reports whether a client ID can be used in a point-to-point topic, which requires it
// to be a valid single level of a topic name.
func Addressable(client string) bool { return client != "" && !strings.ContainsAny(client, "/+#") }
