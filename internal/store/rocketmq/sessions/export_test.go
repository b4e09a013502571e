package sessions

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// This file exposes the internals of a Keeper to tests that run a complete store.

// Timing of pause detection.
const (
	// Shortest detected pause, which is half of the default Timers.FenceAfter.
	PauseLimit   = 3 * time.Second
	PauseTimeout = pauseTimeout
)

// SumOf returns store.Intent.Sum of a message.
func SumOf(m *store.Message) uint64 { return sumOf(m) }

// ForgetIntents discards a client's intents, as if this node had never seen them.
func (k *Keeper) ForgetIntents(client string) { k.intents.forgetClient(client) }

// SetPending sets a client's pending intents.
func (k *Keeper) SetPending(client string, list []store.Intent) { k.intents.setPending(client, list) }

// CountIntents returns the number of intents that this node holds for a client.
func (k *Keeper) CountIntents(client string) int {
	k.intents.mu.Lock()
	defer k.intents.mu.Unlock()
	return len(k.intents.clients[client])
}

// CountInFlight returns the number of a client's intents whose message is being sent.
func (k *Keeper) CountInFlight(client string) (n int) {
	k.intents.mu.Lock()
	defer k.intents.mu.Unlock()
	for _, r := range k.intents.clients[client] {
		if r.inFlight {
			n++
		}
	}
	return n
}

// PendingBytes returns the total size of the messages that RocketMQ has not acknowledged.
func (k *Keeper) PendingBytes() int64 { return k.producer.PendingBytes() }

// SelectQueue returns the queue for an MQTT topic.
func (k *Keeper) SelectQueue(t testing.TB, topic string) *cluster.Queue {
	t.Helper()
	q, err := k.registry.SelectQueue(topic)
	if err != nil {
		t.Fatal(err)
	}
	return q
}

// CountQueues returns the number of queues in the session log.
func (k *Keeper) CountQueues() int { return len(k.sessionLog.queues) }
