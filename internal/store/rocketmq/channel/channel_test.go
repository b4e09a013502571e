package channel_test

import (
	"strings"
	"testing"
)

func TestNewClusterTalksAtOnce(t *testing.T) {
	simulate(t, func(t *testing.T, w world) {
		one, two := w.start(), w.start()
		one.send("1 2 3 4")
		one.expect("1 2 3 4")
		two.expect("1 2 3 4")
		w.requireStored("a", "1 3")
		w.requireStored("b", "2 4")

		frames := "malformed " + strings.Repeat("x", 1<<20)
		two.send(frames)
		one.expect(frames)
		if n := one.store.Stats().NotRegistered.Load(); n != 1 {
			t.Errorf("%d frames were counted as malformed, want 1", n)
		}
	})
}
