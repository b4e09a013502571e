package session

import (
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// birthSlack is how much a birth message may exceed twice the size of the will. It lets a short
// JSON object replace "offline".
const birthSlack = 256

// markOnWillTopic marks a message that has the topic of the connection's will; see BeforeWill and
// Birth in store.Message. Only the reader goroutine calls it.
func (in *receiver) markOnWillTopic(m *store.Message) {
	if in.beforeWill == nil {
		in.beforeWill = new(sync.WaitGroup)
	}
	m.BeforeWill = in.beforeWill

	w := in.will
	if m.Retain && len(m.Payload)+len(m.Forward) <= 2*(len(w.Payload)+len(w.Forward))+birthSlack {
		m.Birth, m.WillID = true, w.ID
	}
}

// awaitWillTopic waits until nothing can overtake the connection's messages to the topic of its
// will. Once the end of the connection is stored, any node may publish the will or accept the next
// connection, and a late message would then replace theirs as the retained one. The reader
// goroutine must have finished.
func (in *receiver) awaitWillTopic() {
	if in.beforeWill != nil {
		in.beforeWill.Wait()
	}
}
