package config

import (
	"fmt"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

func tagRulesKey() Key {
	return key(ServiceConf, "tagRules", "", tagRules(), func(c *Config) *[]store.TagRule { return &c.RocketMQ.TagRules },
		"Rules that set the RocketMQ tag and keys of messages. The first rule whose filter matches applies. "+
			"Default: the tag MQTT_COMMON and no keys. See docs/rocketmq/applications.md.", mustAgree)
}

func tagRules() kind[[]store.TagRule] {
	return kind[[]store.TagRule]{
		allowed: fmt.Sprintf("rules of the form FILTER tag=TEXT key=TEXT, separated by semicolons, each with at most one tag and %d keys; "+
			"TEXT may contain ${clientid} and levels of the filter such as ${2}, but no vertical bar, asterisk or percent sign",
			store.MaxRuleKeys),
		parse: func(s string) (rules []store.TagRule, _ error) {
			for text := range strings.SplitSeq(s, ";") {
				text = strings.TrimSpace(text)
				if text == "" {
					continue
				}
				rule, ok := store.ParseTagRule(text)
				if !ok {
					return nil, &entryError{text}
				}
				rules = append(rules, rule)
			}
			return rules, nil
		},
		format: func(rules []store.TagRule) string {
			all := make([]string, len(rules))
			for i, rule := range rules {
				all[i] = rule.String()
			}
			return strings.Join(all, "; ")
		},
	}
}
