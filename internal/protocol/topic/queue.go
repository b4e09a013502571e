package topic

import (
	"errors"
	"strings"
)

const queuePrefix = "$queue/"

// ErrQueueNested is the error for a shared subscription whose inner filter starts with "$queue/".
var ErrQueueNested = errors.New("shared subscriptions cannot be nested: want $queue/filter")

// ExpandQueue returns the shared subscription that EMQX's short form stands for: "$queue/jobs"
// becomes "$share/$queue/jobs". Any other filter is returned unchanged, together with false.
func ExpandQueue(filter string) (expanded string, ok bool) {
	if !strings.HasPrefix(filter, queuePrefix) {
		return filter, false
	}
	return sharePrefix + "/" + filter, true
}

// ParseFilter is like [ParseShare], but also accepts the short form of [ExpandQueue] if queue is
// set.
func ParseFilter(filter string, queue bool) (group, inner string, shared bool, err error) {
	if queue {
		filter, _ = ExpandQueue(filter)
	}
	group, inner, shared, err = ParseShare(filter)
	if queue && strings.HasPrefix(inner, queuePrefix) {
		return "", "", false, ErrQueueNested
	}
	return group, inner, shared, err
}
