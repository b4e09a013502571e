package server

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Packets are counted in both directions, however many come in one read.
func TestPacketsAreCounted(t *testing.T) {
	bothWays(t, func(t *testing.T, o Options) {
		h := start(t, o, nil)
		c, _ := h.connect()
		send(t, c, append(pingreq[:2:2], pingreq...))
		expect(t, c, append(pingresp[:2:2], pingresp...))
		testutil.Eventually(t, "3 packets each", func() bool { s := h.Stats(); return s.PacketsIn == 3 && s.PacketsOut == 3 })
	})
}
