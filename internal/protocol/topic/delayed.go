package topic

import (
	"errors"
	"strconv"
	"strings"
)

const delayedPrefix = "$delayed/"

// MaxDelay is EMQX's limit for a delay, in seconds (497 days). A number of at least this value is
// a Unix timestamp instead.
const MaxDelay = 42_949_670

// Errors for a malformed topic that starts with "$delayed/".
var (
	ErrDelaySeconds = errors.New("the delay is not an integer: want $delayed/seconds/topic")
	ErrDelayTopic   = errors.New("no topic follows the delay: want $delayed/seconds/topic")
	ErrDelayNested  = errors.New("delays cannot be nested: want $delayed/seconds/topic")
	ErrDelayRange   = errors.New("the timestamp is more than 497 days away from the current time")
)

// IsDelayed reports whether a topic name starts with "$delayed/".
func IsDelayed(name string) bool { return strings.HasPrefix(name, delayedPrefix) }

// ParseDelayed splits a topic name that satisfies [IsDelayed] into its number and the topic to
// publish to. Nested delays are rejected, because permissions would not see the final topic.
func ParseDelayed(name string) (seconds int64, inner string, err error) {
	number, inner, _ := strings.Cut(name[len(delayedPrefix):], "/")
	seconds, err = strconv.ParseInt(number, 10, 64)
	switch {
	case errors.Is(err, strconv.ErrRange):
		return 0, "", ErrDelayRange
	case err != nil:
		return 0, "", ErrDelaySeconds
	case inner == "":
		return 0, "", ErrDelayTopic
	case IsDelayed(inner):
		return 0, "", ErrDelayNested
	}
	return seconds, inner, nil
}
