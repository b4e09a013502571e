package codec

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The writer decides about a node's message, and the reader about another program's message.
func TestQueuedMark(t *testing.T) {
	meters := store.NewQueuedTopics([]string{"meters/#"})
	with, without := NewDecoder(), NewDecoder()
	with.Queued = meters

	m := &store.Message{Topic: "meters/1", Payload: []byte("x")}
	if !roundTrip(t, &Encoder{Queued: meters}, without, m).Record.Queued || roundTrip(t, &Encoder{}, with, m).Record.Queued {
		t.Error("the reader's topics decide about a node's message")
	}
	for name, want := range map[string]bool{"meters/1": true, "commands/1": false} {
		got, err := with.Decode(storedMessage([]byte("x"), PropTopic+"\x01"+name+"\x02"+qos0Props))
		if err != nil || got.Record.Queued != want {
			t.Errorf("a Java proxy's message on %s: Queued is %t, and the error is %v", name, got.Record.Queued, err)
		}
	}
}
