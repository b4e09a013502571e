package node_test

import (
	"testing"
	"testing/synctest"
	"time"
)

// A bridge reads messages into memory while its remote broker is down, so its session is not
// behind.
func TestStatusCountsTheLagOfABridge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &operatedNode{simulate(t, "consoleAddress=127.0.0.1", "consolePort=9100", consoleUsersSetting(t),
			"bridge.up.address=127.0.0.1:9", "bridge.up.topics=t out 1"), "127.0.0.1:9100"}
		c := n.Connect("meter")
		for range 7 {
			c.Publish("t", "x", 1)
		}
		time.Sleep(2 * time.Minute)
		n.expectOutput("status", "with a lag of 7", `largest lag 7 \(a bridge or webhook\)`)
		n.expectOutput("top", " lag 7 ")
	})
}
