package dynsec

import (
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// The plugin matches its subscribe rules against the whole filter, including $share/GROUP/, and its
// receive rules against the topic of each message.

func isAboutGroups(e entry) bool { return strings.HasPrefix(e.Topic, "$share/") }

// evaluateJoin returns the shared subscriptions that the roles allow.
func evaluateJoin(roles []*role, byDefault bool) access {
	rules := slices.DeleteFunc(subscribeRules(roles, []string{"$share"}), func(e entry) bool { return !isAboutGroups(e) })
	if byDefault {
		return evaluate(rules, []string{"$share/#"})
	}
	return evaluate(rules, nil)
}

// throughGroups returns the filters of the consume lines for a user who may join the given groups
// and receive the given topics. It also returns the topics that these lines grant.
func throughGroups(join, received access) (consume []string, topics access) {
	topics.narrowed = join.narrowed
	for _, filter := range join.allow {
		if filter == "$share/#" {
			filter = "$share/+/#"
		}
		parts := strings.SplitN(filter, "/", 3)
		if len(parts) < 3 || parts[1] == "" {
			continue
		}
		both := intersect(access{allow: parts[2:]}, received)
		for _, inner := range both.allow {
			consume = append(consume, topic.JoinShare(parts[1], inner))
		}
		topics.allow, topics.deny = append(topics.allow, both.allow...), append(topics.deny, both.deny...)
		topics.narrowed = topics.narrowed || both.narrowed
	}
	return consume, topics
}
