package topic

import (
	"errors"
	"strings"
)

const sharePrefix = "$share"

// Errors for a malformed filter that starts with "$share". The client receives reason code 0x8F,
// Topic Filter invalid.
var (
	ErrShareName   = errors.New("share name is empty or contains a wildcard: want $share/name/filter")
	ErrShareFilter = errors.New("shared subscription has no topic filter: want $share/name/filter")
	ErrShareNested = errors.New("shared subscriptions cannot be nested: want $share/name/filter")
)

// ParseShare splits the topic filter of a SUBSCRIBE or UNSUBSCRIBE packet. For
// "$share/name/filter", it returns the share name, the inner filter and true. Any other filter is
// returned unchanged as the inner filter, together with false. Only the "$share/name/" prefix is
// validated, so the inner filter must still pass [ValidFilter]. The results are substrings of
// filter, and any error is one of the ErrShare variables.
//
// "$share" and "$share/x" are errors. The specification requires a share name and a filter after
// "$share" [MQTT-4.8.2-1, -2], and as ordinary filters they could not match any topic that clients
// may publish to. Nested shares are rejected because the inner filter would be mistaken for another
// shared subscription wherever it is stored on its own.
func ParseShare(filter string) (group, inner string, shared bool, err error) {
	first, next := level(filter, 0)
	if first != sharePrefix {
		return "", filter, false, nil
	}
	if next > len(filter) {
		return "", "", false, ErrShareName // [MQTT-4.8.2-1]
	}
	group, next = level(filter, next)
	if group == "" || strings.ContainsAny(group, "+#") {
		return "", "", false, ErrShareName // [MQTT-4.8.2-1] [MQTT-4.8.2-2]
	}
	if next >= len(filter) {
		return "", "", false, ErrShareFilter // [MQTT-4.8.2-2]
	}
	inner = filter[next:]
	if First(inner) == sharePrefix {
		return "", "", false, ErrShareNested
	}
	return group, inner, true, nil
}

// JoinShare is the inverse of [ParseShare]. An empty group means that the filter is not shared.
func JoinShare(group, inner string) string {
	if group == "" {
		return inner
	}
	return sharePrefix + "/" + group + "/" + inner
}
