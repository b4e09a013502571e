package testkit

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
)

// Dump holds the messages of a FakeCluster, by broker name and then by topic/queue. Samples of
// released versions store it as JSON.
type Dump map[string]map[string][]DumpedMessage

// DumpedMessage is a message as a node has sent it.
type DumpedMessage struct {
	At               int64 // store time in Unix milliseconds
	Properties, Body []byte
}

// Dump returns the messages of all brokers, including the trimmed ones.
func (f *FakeCluster) Dump() Dump {
	d := Dump{}
	for _, b := range append(slices.Clone(f.Brokers), f.System.broker) {
		queues := map[string][]DumpedMessage{}
		b.Mu.Lock()
		for key, log := range b.Log {
			for _, m := range log {
				queues[key] = append(queues[key], DumpedMessage{m.At, m.Raw.Properties, m.Raw.Body})
			}
		}
		b.Mu.Unlock()
		d[b.Name] = queues
	}
	return d
}

// Load appends the messages of d to the queues that they came from.
func (f *FakeCluster) Load(d Dump) {
	for _, b := range append(slices.Clone(f.Brokers), f.System.broker) {
		b.Mu.Lock()
		for key, log := range d[b.Name] {
			for _, m := range log {
				raw := message.BatchEntry{Properties: m.Properties, Body: m.Body}
				b.Log[key] = append(b.Log[key], Sent{Payload: string(m.Body), Raw: raw, At: m.At})
			}
		}
		b.Mu.Unlock()
	}
}
