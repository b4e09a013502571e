package session

import (
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// MQTT 3 can refuse a publish only by closing the connection, and the client repeats that publish
// right after its next CONNECT. If the client's own backlog has filled the store, it would never
// get to acknowledge any of it. The connection therefore stays open for a while. The refused
// publish and all later ones remain unacknowledged, so the client repeats them in order. A clean
// session gets the same time, because the messages that wait for it end with its connection.

const (
	// maxRefusalDelay limits that time, because a client with steady traffic never catches up.
	maxRefusalDelay = 30 * time.Second
	// refusalInterval is how often the delay is reconsidered.
	refusalInterval = 250 * time.Millisecond
)

// delayRefusalLocked reports whether a publish that has failed with err stays unanswered for now.
func (in *receiver) delayRefusalLocked(err error) bool {
	if err == nil || in.version == mqtt.V5 || !errors.Is(err, store.ErrFull) {
		return false
	}
	// The first interval always passes, because a group may not have sent its backlog yet.
	if !in.ignoresPublishes && in.isLive() {
		in.ignoresPublishes = true
		in.refuseWithin(maxRefusalDelay, errors.Is(err, fair.ErrShare))
	}
	return in.ignoresPublishes
}

// refuseWithin closes the connection once the client has read its backlog, or the store has room.
// isShare means that the store has room for other users anyway.
func (in *receiver) refuseWithin(left time.Duration, isShare bool) {
	time.AfterFunc(refusalInterval, func() {
		full := in.isLive() && (isShare || errors.Is(in.env.opts.Store.Accepting(), store.ErrFull))
		in.mu.Lock()
		hasBacklog := in.owner.hasBacklogLocked()
		in.mu.Unlock()
		if full && left > refusalInterval && hasBacklog {
			in.refuseWithin(left-refusalInterval, isShare)
			return
		}
		// MQTT.js subscribes again after a refusal, but not after a SUBSCRIBE without an answer.
		in.owner.cancelAllHeld()
		in.end(mqtt.QuotaExceeded, "")
	})
}
