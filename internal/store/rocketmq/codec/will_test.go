package codec

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Nodes of all versions must derive the same key, or they would publish a will twice.
func TestWillKey(t *testing.T) {
	const want = "D24EC4F1A98C6E5B00000000000000AB"
	if got := WillKey("a", 0xab); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for key, isWill := range map[string]bool{want: true, WillKey("b", 0xab): false, want[:16]: false, "x" + want[1:]: false, "": false} {
		if isWillKey([]byte(key), store.OriginOf("a")) != isWill {
			t.Errorf("%q is taken for a will: %v", key, !isWill)
		}
	}
}
