package session

import "github.com/rocketmqtt/rocketmqtt/internal/store"

// birthSlack is how much a birth message may exceed twice the size of the will. It lets a short
// JSON object replace "offline".
const birthSlack = 256

// markBirth marks the retained message m if it is a birth message; see store.Message.Birth. Only
// the reader goroutine calls it.
func (in *receiver) markBirth(m *store.Message) {
	w := in.will
	if w == nil || m.Topic != in.env.realTopic(w.Topic) {
		return
	}
	if len(m.Payload)+len(m.Forward) <= 2*(len(w.Payload)+len(w.Forward))+birthSlack {
		m.Birth, m.WillID = true, w.ID
	}
}
