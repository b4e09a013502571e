package sessions

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/pulse"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// What tests of whole stores ask of a Keeper.

// How long a node that was stopped waits.
const (
	PauseLimit    = 3 * time.Second // half of the default of Timers.FenceAfter
	PausePatience = pausePatience
)

// WillKey returns the UNIQ_KEY of a will.
func WillKey(client string, id uint64) string { return willKey(client, id) }

// SumOf returns store.Receipt.Sum of a message.
func SumOf(m *store.Message) uint64 { return sumOf(m) }

// ForgetReceipts forgets the receipts of a client, as if this node had never had them.
func (k *Keeper) ForgetReceipts(client string) { k.receipts.forgetClient(client) }

// SetPending sets the receipts of a client that are not resolved.
func (k *Keeper) SetPending(client string, list []store.Receipt) { k.receipts.setPending(client, list) }

// CountReceipts returns how many receipts of a client this node has.
func (k *Keeper) CountReceipts(client string) int {
	k.receipts.mu.Lock()
	defer k.receipts.mu.Unlock()
	return len(k.receipts.clients[client])
}

// CountUnderWay returns how many of them are of messages on their way.
func (k *Keeper) CountUnderWay(client string) (n int) {
	k.receipts.mu.Lock()
	defer k.receipts.mu.Unlock()
	for _, r := range k.receipts.clients[client] {
		if r.underway {
			n++
		}
	}
	return n
}

// SetPulse sets what says whether this process was stopped. It is called before the first message.
func (k *Keeper) SetPulse(p *pulse.Pulse) { k.pulse = p }

// PendingBytes returns the bytes of messages that RocketMQ has not acknowledged.
func (k *Keeper) PendingBytes() int64 { return k.producer.PendingBytes() }

// FindPlace returns the queue of an MQTT topic.
func (k *Keeper) FindPlace(t testing.TB, topic string) *cluster.Queue {
	t.Helper()
	q, err := k.registry.FindPlace(topic)
	if err != nil {
		t.Fatal(err)
	}
	return q
}

// CountQueues returns how many queues the changelog on RocketMQ has.
func (k *Keeper) CountQueues() int { return len(k.shared.queues) }
