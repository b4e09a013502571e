package config

import (
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

func queueQos0Key() Key {
	return key(ServiceConf, "queueQos0", "", queuedFilters(), func(c *Config) *[]string { return &c.Sessions.QueueQoS0 },
		"Topics whose messages wait for persistent sessions, groups, bridges and webhooks even at QoS 0, such as meters/#. "+
			"Default: none, because a late command can be worse than a lost one, but # on RocketMQ with secretKey.",
		mustAgreeAs(unordered(";")))
}

// queuedFilters needs a word for the empty list, because an empty value means the default. The
// words of a boolean key are refused, since mosquitto's setting is one.
func queuedFilters() kind[[]string] {
	k := list(";,", "none, or topic filters such as # without $share, separated by semicolons", func(filter string) error {
		if !isUnsharedFilter(filter) || slices.Contains([]string{"true", "false", "none"}, strings.ToLower(filter)) {
			return errNotAllowed
		}
		return nil
	})
	k.suspect = suspectFilters
	parseList := k.parse
	k.parse = func(s string) ([]string, error) {
		if strings.EqualFold(s, "none") {
			return nil, nil
		}
		return parseList(s)
	}
	return k
}

// completeQueueQos0 follows the Java proxy, which keeps the messages of every QoS for its devices.
func (l *loader) completeQueueQos0() {
	c := l.config
	if c.Store.Type == StoreRocketMQ && slices.Contains(c.AllMethods(), auth.LoginSignature) && !l.isSet("queueQos0") {
		c.Sessions.QueueQoS0, l.reasons["queueQos0"] = []string{"#"}, "default: secretKey is set on RocketMQ"
	}
}
