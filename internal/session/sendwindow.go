package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// sendWindow holds the QoS 1 and 2 messages in flight to a client. link.mu guards it.
type sendWindow struct {
	inflight.Window
	limit int // maximum number of messages in flight
}

func (w *sendWindow) setLimit(messages int) { w.limit = messages }

// adopt transfers the QoS 1 messages of a group to the session, and returns their positions. A
// QoS 2 message keeps its group. If it were recorded as the session's own, the session's older
// unread messages would count as started (store.Session.Sent2).
func (w *sendWindow) adopt(group string) (adopted []store.Position) {
	for e := range w.All() {
		if e.Group == group && e.QoS == 1 {
			e.Group = ""
			adopted = append(adopted, e.At)
		}
	}
	return adopted
}

// takeShared removes the messages that another member can receive instead from the send
// window, and returns them by group. These are all QoS 1 messages, and the QoS 2 messages that have
// not been sent yet. Deliveries must have stopped.
func (w *sendWindow) takeShared(persistent bool) map[string][]inflight.Entry {
	var back map[string][]inflight.Entry
	for _, e := range w.InOrder() {
		// Only a persistent session records a QoS 2 delivery before it sends the message.
		isUnsent := persistent && !e.Recorded
		mayMove := e.QoS == 1 || isUnsent // [MQTT-4.8.2-4] [MQTT-4.8.2-5]
		if e.Group == "" || !mayMove {
			continue
		}

		if back == nil {
			back = map[string][]inflight.Entry{}
		}
		w.Remove(e.PacketID)
		back[e.Group] = append(back[e.Group], e)
	}
	return back
}

// keepShared puts QoS 1 messages back into the send window if their group no longer exists. From
// then on they belong to the session, because a delivery that started before UNSUBSCRIBE has to be
// completed [MQTT-3.10.4-3].
func (w *sendWindow) keepShared(entries []inflight.Entry) {
	for _, e := range entries {
		if e.QoS == 1 {
			e.Group = ""
			w.Restore(e)
		}
	}
}
