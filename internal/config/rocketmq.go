package config

import (
	"regexp"
	"slices"
	"strings"
)

// storeAuto is the value of the key store that chooseStore replaces.
const storeAuto = "auto"

func (l *loader) chooseStore() {
	c := l.config
	switch {
	case c.Store.Type == storeAuto && len(c.RocketMQ.NameServers) > 0:
		c.Store.Type = StoreRocketMQ
		l.reasons["store"] = "default: NAMESRV_ADDR is set"
	case c.Store.Type == storeAuto:
		c.Store.Type = StoreEmbedded
		l.reasons["store"] = "default: NAMESRV_ADDR is not set"
	}
}

// completeRocketMQ checks the keys that apply only on RocketMQ.
func (l *loader) completeRocketMQ(confDir string) {
	c := l.config
	c.RocketMQ.CAFile = resolve(confDir, c.RocketMQ.CAFile)
	if c.Store.Type != StoreRocketMQ {
		return
	}
	if len(c.RocketMQ.NameServers) == 0 {
		l.fail("%s: set NAMESRV_ADDR to the addresses of the RocketMQ name servers", l.withSource("store"))
	}
	if c.Connections.MaxPacket > defaultMaxMessageSize {
		l.warn("%s=%d: on RocketMQ, payloads larger than %d bytes are refused, whatever the brokers' maxMessageSize is: "+
			"send larger files in chunks (docs/rocketmq/storage.md#message-size)",
			l.withSource("maxPacketSizeInByte"), c.Connections.MaxPacket, maxRocketMQPayload)
	}
	l.checkRocketMQCredentials()
	if minimum := minHeartbeats * c.Cluster.HeartbeatInterval; c.Cluster.NodeTimeout < minimum {
		l.fail("%s is %v, less than %d times %s, so a node could be declared dead after one late heartbeat: set nodeTimeout to %v or more",
			l.withSource("nodeTimeout"), c.Cluster.NodeTimeout, minHeartbeats, l.withSource("nodeHeartbeatInterval"), minimum)
	}
}

// minHeartbeats is the minimum number of heartbeat intervals in nodeTimeout. A busy node may take
// up to three intervals to repeat its heartbeat; see package sessionlog.
const minHeartbeats = 4

// defaultMaxMessageSize is the default of RocketMQ's maxMessageSize, in bytes.
const defaultMaxMessageSize = 4 << 20

// maxRocketMQPayload is the node's own limit, which leaves room for the properties of a message.
const maxRocketMQPayload = defaultMaxMessageSize - 64<<10

func (l *loader) checkRocketMQCredentials() {
	c := l.config
	switch {
	case c.RocketMQ.AccessKey != "" && c.RocketMQ.SecretKey == "":
		l.fail("%s is set, but rocketmqSecretKey is not: set both, or neither", l.withSource("rocketmqAccessKey"))
	case c.RocketMQ.AccessKey == "" && c.RocketMQ.SecretKey != "":
		l.fail("%s is set, but rocketmqAccessKey is not: set both, or neither", l.withSource("rocketmqSecretKey"))
	case c.RocketMQ.AccessKey == "" && c.RocketMQ.SecurityToken != "":
		l.fail("%s is set, but rocketmqAccessKey and rocketmqSecretKey are not: set all three, or none",
			l.withSource("rocketmqSecurityToken"))
	}
}

// completeFirstTopics reduces each entry of staticFirstTopics to its first level and removes
// duplicates.
func (l *loader) completeFirstTopics() {
	var out []string
	for _, t := range l.config.RocketMQ.StaticFirstTopics {
		first, rest, deeper := strings.Cut(strings.TrimPrefix(t, "/"), "/")
		if deeper && rest != "" {
			l.warn("%s: %s is treated as its first-level topic, %s", l.withSource("staticFirstTopics"), t, first)
		}
		if !slices.Contains(out, first) {
			out = append(out, first)
		}
	}
	l.config.RocketMQ.StaticFirstTopics = out
}

// topicName matches names that are valid both as an MQTT first-level topic and as a RocketMQ topic.
// RocketMQ also allows % and |, which it uses as a prefix and a separator in its internal names. A
// first-level topic may contain both, but may not begin with %.
const topicName = `[a-zA-Z0-9_-]{1,127}`

var (
	firstTopic     = regexp.MustCompile(`^/?[a-zA-Z0-9_|-][a-zA-Z0-9_%|-]{0,126}(/.*)?$`)
	exactTopicName = regexp.MustCompile(`^` + topicName + `$`)
)

func firstTopics() kind[[]string] {
	return list(",", "comma-separated topic names of up to 127 letters, digits, _ and -", func(s string) error {
		if !firstTopic.MatchString(s) {
			return errNotAllowed
		}
		return nil
	})
}

// topicNames parses a RocketMQ topic name. The value "off" yields the empty string.
func topicNames() kind[string] {
	return kind[string]{
		allowed: "a topic name of up to 127 letters, digits, _ and -, or off",
		parse: func(s string) (string, error) {
			switch {
			case s == "off":
				return "", nil
			case !exactTopicName.MatchString(s):
				return "", errNotAllowed
			}
			return s, nil
		},
		format: func(s string) string {
			if s == "" {
				return "off"
			}
			return s
		},
	}
}

// resourceNames parses the name of a namespace or a consumer group.
func resourceNames() kind[string] {
	return kind[string]{
		allowed: "a name of up to 127 letters, digits, _ and -",
		parse: func(s string) (string, error) {
			if s != "" && !exactTopicName.MatchString(s) {
				return "", errNotAllowed
			}
			return s, nil
		},
		format: func(s string) string { return s },
	}
}

// systemPrefix is the string that every systemTopicPrefix must start with, because all versions of
// rocketmqtt deny clients access to topics with this prefix.
const systemPrefix = "MQTT_SYS_"

// The length limit leaves room for the rest of a topic's name, and for the name of a replaced
// broker.
var systemTopicPrefix = regexp.MustCompile(`^` + systemPrefix + `[a-zA-Z0-9_-]{0,48}$`)

func systemTopicPrefixes() kind[string] {
	return kind[string]{
		allowed: systemPrefix + " followed by up to 48 letters, digits, _ and -",
		parse: func(s string) (string, error) {
			if !systemTopicPrefix.MatchString(s) {
				return "", errNotAllowed
			}
			return s, nil
		},
		format: func(s string) string { return s },
	}
}
