package config

import (
	"regexp"
	"slices"
	"strings"
)

func (l *loader) chooseStore() {
	c := l.config
	switch {
	case c.Store.Type == "" && len(c.RocketMQ.NameServers) > 0:
		c.Store.Type = StoreRocketMQ
		l.why["store"] = "default: NAMESRV_ADDR is set"
	case c.Store.Type == "":
		c.Store.Type = StoreEmbedded
		l.why["store"] = "default: NAMESRV_ADDR is not set"
	}
}

// rocketmq applies what holds with one store only.
func (l *loader) rocketmq(confDir string) {
	c := l.config
	c.RocketMQ.CAFile = resolve(confDir, c.RocketMQ.CAFile)
	if c.Store.Type != StoreRocketMQ {
		for _, key := range []string{"NAMESRV_ADDR", "rocketmqAccessKey"} {
			if l.set(key) {
				l.warn("%s is not used with store=embedded", l.where(key))
			}
		}
		return
	}
	if len(c.RocketMQ.NameServers) == 0 {
		l.fail("%s: set NAMESRV_ADDR to the name servers of that RocketMQ", l.where("store"))
	}
	if c.Connections.MaxPacket > brokersTake {
		l.warn("%s=%d: brokers take messages of 4 MiB with their properties unless their maxMessageSize says more, and larger ones are refused to their publisher", l.where("maxPacketSizeInByte"), c.Connections.MaxPacket)
	}
	l.credentials()
	l.rocketmqTLS()
	if least := minHeartbeats * c.Cluster.HeartbeatInterval; c.Cluster.NodeTimeout < least {
		l.fail("%s is %v, less than %d times %s, so one late heartbeat would get a node declared dead: set nodeTimeout to %v or more",
			l.where("nodeTimeout"), c.Cluster.NodeTimeout, minHeartbeats, l.where("nodeHeartbeatInterval"), least)
	}
}

// minHeartbeats is the least number of heartbeat intervals in nodeTimeout. A busy node repeats its
// heartbeat after up to three intervals (changelog.RepeatBeats).
const minHeartbeats = 4

// brokersTake is the default of RocketMQ's maxMessageSize, bytes.
const brokersTake = 4 << 20

func (l *loader) credentials() {
	c := l.config
	switch {
	case c.RocketMQ.AccessKey != "" && c.RocketMQ.SecretKey == "":
		l.fail("%s is set, but rocketmqSecretKey is not: set both, or neither", l.where("rocketmqAccessKey"))
	case c.RocketMQ.AccessKey == "" && c.RocketMQ.SecretKey != "":
		l.fail("%s is set, but rocketmqAccessKey is not: set both, or neither", l.where("rocketmqSecretKey"))
	case c.RocketMQ.AccessKey == "" && c.RocketMQ.SecurityToken != "":
		l.fail("%s is set, but rocketmqAccessKey and rocketmqSecretKey are not: set all three, or none", l.where("rocketmqSecurityToken"))
	}
}

func (l *loader) rocketmqTLS() {
	c := l.config
	if !c.RocketMQ.TLS && c.RocketMQ.CAFile != "" {
		l.warn("%s does nothing: rocketmqTls is false", l.where("rocketmqCaCertFile"))
	}
}

// firstTopics cuts entries down to their first level and drops duplicates.
func (l *loader) firstTopics() {
	var out []string
	for _, t := range l.config.RocketMQ.StaticFirstTopics {
		first, rest, deeper := strings.Cut(strings.TrimPrefix(t, "/"), "/")
		if deeper && rest != "" {
			l.warn("%s: %s stands for its first level, %s", l.where("staticFirstTopics"), t, first)
		}
		if !slices.Contains(out, first) {
			out = append(out, first)
		}
	}
	l.config.RocketMQ.StaticFirstTopics = out
	if l.config.Store.Type == StoreRocketMQ && len(out) > l.config.RocketMQ.MaxFirstTopics {
		l.fail("%s names %d first levels, more than %s=%d", l.where("staticFirstTopics"), len(out), l.where("maxFirstTopics"), l.config.RocketMQ.MaxFirstTopics)
	}
}

// What both an MQTT first level and the name of a RocketMQ topic can be. RocketMQ would take % and | as well, which the store does not: they
// begin and divide the names of RocketMQ's own queues.
const topicName = `[a-zA-Z0-9_-]{1,127}`

var (
	firstTopic = regexp.MustCompile(`^/?` + topicName + `(/.*)?$`)
	wholeTopic = regexp.MustCompile(`^` + topicName + `$`)
)

func firstTopics() kind[[]string] {
	return list(",", "topic names of letters, digits, _ and -, at most 127 long, separated by commas", func(s string) error {
		if !firstTopic.MatchString(s) {
			return errNotAllowed
		}
		return nil
	})
}

// topicNames takes the name of a RocketMQ topic, or off, which is no topic.
func topicNames() kind[string] {
	return kind[string]{
		allowed: "a topic name of letters, digits, _ and -, at most 127 long, or off",
		parse: func(s string) (string, error) {
			switch {
			case s == "off":
				return "", nil
			case !wholeTopic.MatchString(s):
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

// systemPrefix begins every systemTopicPrefix, because all versions keep clients away from the
// topics whose names begin with it.
const systemPrefix = "MQTT_SYS_"

// The length limit leaves room for the rest of a topic's name, and for the name of a replaced broker.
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
