//go:build slow || long

package e2e

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/fleet"
)

// The broker restarts gracefully, as in an upgrade, and a tenth of its clients never reconnect.
// Only the wills of those clients are published, once each.
func TestFleetOverRestart(t *testing.T) {
	b := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt})
	f := &fleet.Fleet{Name: "fleet", Size: 1000, Home: b.TCP, Fallbacks: []string{b.TCP}}
	f.Start(t)
	f.Watch(b.TCP)
	began := time.Now()
	b.Stop()
	t.Logf("shutdown took %v", time.Since(began).Round(time.Millisecond))
	began = time.Now()
	b.Start()
	f.Watch(b.TCP)
	f.CheckWills(began)
}
