package view

import (
	"errors"
	"fmt"
	"math"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

var (
	errUnknownKind = errors.New("unknown kind of change; use the release that wrote it")
	errNoMessage   = errors.New("the change refers to no message")
	errNoQueue     = errors.New("the change refers to no queue")
	errNameTooLong = fmt.Errorf("a name is longer than 65,535 bytes: %w", store.ErrTooLarge)
	errPacketID    = errors.New("a packet ID is 0 or duplicated")
	errQoS         = errors.New("an in-flight message has the wrong QoS")
)

// Validate checks that c has the fields that its kind requires. It is called before a change is
// written, and again when it is read.
func Validate(c *store.Change) error {
	if tooLong(c.Client) || tooLong(c.Subscription.Filter) {
		return errNameTooLong
	}
	switch c.Kind {
	case store.Send2:
		return validateSend2(c.Inflight)
	case store.Pubrec, store.Done2:
		if len(c.Inflight) == 0 || c.Inflight[0].PacketID == 0 {
			return errNoMessage
		}
	case store.Progress, store.Detach:
		if !uniqueIDs(c.Inflight, func(in *store.Inflight) uint16 { return in.PacketID }) {
			return errPacketID
		}
	case store.Receive:
		if c.Intent.PacketID == 0 {
			return errNoMessage
		}
	case store.Bookmark:
		if len(c.Cursor) == 0 {
			return errNoQueue
		}
	default:
		if c.Kind == 0 || c.Kind > store.Bookmark {
			return errUnknownKind
		}
	}
	return nil
}

// validateSend2 validates the Inflight field of a Send2 change.
func validateSend2(list []store.Inflight) error {
	if len(list) == 0 {
		return errNoMessage
	}
	for i := range list {
		switch in := &list[i]; {
		case in.PacketID == 0:
			return errNoMessage
		case in.QoS != 2:
			return errQoS
		case tooLong(in.Group):
			return errNameTooLong
		}
	}
	return nil
}

// ValidateName returns store.ErrTooLarge if a client ID or filter is too long to be part of a key.
func ValidateName(name string) error {
	if tooLong(name) {
		return errNameTooLong
	}
	return nil
}

// tooLong reports whether name exceeds the 16-bit length field of keys and MQTT strings.
func tooLong(name string) bool { return len(name) > math.MaxUint16 }

// uniqueIDs reports whether all packet IDs are nonzero and distinct [MQTT-2.2.1-4].
func uniqueIDs[T any](list []T, id func(*T) uint16) bool {
	seen := make(map[uint16]struct{}, len(list))
	for i := range list {
		seen[id(&list[i])] = struct{}{}
	}
	_, zero := seen[0]
	return !zero && len(seen) == len(list)
}
