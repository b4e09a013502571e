//go:build mosquitto || long

package bridge_test

import (
	"encoding/binary"
	"math"
	"sync"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// exchanges follows the QoS 2 deliveries of the remote broker, to show when it breaks its promise.
// If a connection fails while mosquitto 2.0.11 is resending PUBREL packets, it sends their messages
// again, which no receiver can tell from new ones [MQTT-4.3.3-6].
type exchanges struct {
	mu          sync.Mutex
	byID        map[uint16]exchange
	swept       atomic.Bool    // the bridge has released the highest packet ID
	republished map[string]int // by topic
}

type exchange struct {
	publish             string // the body of the packet
	released, completed bool
}

func (e *exchanges) observe(first byte, body []byte, fromRemote bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.byID == nil {
		e.byID, e.republished = map[uint16]exchange{}, map[string]int{}
	}
	switch kind := mqtt.Type(first >> 4); {
	case kind == mqtt.PUBLISH && first>>1&3 == 2 && fromRemote:
		end := 2 + binary.BigEndian.Uint16(body)
		id := binary.BigEndian.Uint16(body[end:])
		if was := e.byID[id]; was.released && was.publish == string(body) {
			e.republished[string(body[2:end])]++
		}
		e.byID[id] = exchange{publish: string(body)}
	case kind == mqtt.PUBCOMP && fromRemote && binary.BigEndian.Uint16(body) == math.MaxUint16:
		e.swept.Store(true)
	case kind == mqtt.PUBREL && fromRemote, kind == mqtt.PUBCOMP && !fromRemote:
		id := binary.BigEndian.Uint16(body)
		e.byID[id] = exchange{publish: e.byID[id].publish, released: true, completed: !fromRemote}
	}
}

func (e *exchanges) countOpen() (n int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, x := range e.byID {
		if !x.completed {
			n++
		}
	}
	return n
}

func (e *exchanges) countRepublished(topic string) int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.republished[topic]
}
