package config

import (
	"errors"
	"strings"
)

// Prefixes configures $share, and EMQX's topic prefixes $queue and $delayed.
type Prefixes struct {
	OrderedGroups   []string
	Queue, Delayed  bool
	MaxDelayed      int
	MaxDelayedBytes int64
}

func shareNames() kind[[]string] {
	return list(",", "group names without /, + or #, separated by commas", func(name string) error {
		if strings.ContainsAny(name, "/+#") { // [MQTT-4.8.2-2]
			return errors.New("not a share name")
		}
		return nil
	})
}

func prefixKeys() []Key {
	return []Key{
		key(ServiceConf, "orderedGroups", "", shareNames(), func(c *Config) *[]string { return &c.Prefixes.OrderedGroups },
			"Shared subscription groups in which all messages of a topic go to one member at a time, in order. "+
				"For $share/workers/fleet/#, the name is workers. See docs/guides/shared-subscriptions.md.", mustAgreeAs(unordered(","))),
		key(ServiceConf, "queuePrefix", "false", bools(), func(c *Config) *bool { return &c.Prefixes.Queue },
			"Treat a subscription to $queue/FILTER as the shared subscription $share/$queue/FILTER, as EMQX does. "+
				"If false, it is an ordinary topic filter. See docs/guides/shared-subscriptions.md.", mustAgree),
		key(ServiceConf, "delayedPublish", "false", bools(), func(c *Config) *bool { return &c.Prefixes.Delayed },
			"Store a message to $delayed/SECONDS/TOPIC, and publish it to TOPIC after that delay, as EMQX does. "+
				"If false, it is an ordinary topic, but messages that are already pending "+
				"are still published. See docs/guides/delayed.md.", mustAgree),
		key(ServiceConf, "maxDelayedMessages", "100000", ints(1, 100_000_000), func(c *Config) *int { return &c.Prefixes.MaxDelayed },
			"Maximum number of pending delayed messages on all nodes together. Further ones are refused with Quota exceeded.", mustAgree),
		key(ServiceConf, "maxDelayedBytes", "256MB", sizes(1<<10, 1<<50), func(c *Config) *int64 { return &c.Prefixes.MaxDelayedBytes },
			"Maximum total size of the pending delayed messages. Every node keeps a copy of them in dataDir.", mustAgree),
	}
}
