package node

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

// Session expiry is based on the embedded store's clock, which ignores changes to the system clock.
// Events are timestamped with the system clock.
func TestSessionsUseStoreClock(t *testing.T) {
	ahead := func() time.Time { return time.Now().Add(1000 * time.Hour) }
	s, err := local.Open(local.Options{Dir: t.TempDir(), DiskReserve: -1, Wall: ahead})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	n := &Node{cfg: &config.Config{}, store: s, embedded: s}
	n.openTracing()
	defer n.tracing.close()
	o := n.sessionOptions()
	if d := time.Until(o.Now()); d < 999*time.Hour {
		t.Errorf("the session clock is %v ahead of the system clock, want 1000h like the store's", d)
	}
	if d := time.Until(o.Wall()).Abs(); d > time.Hour {
		t.Errorf("the event clock differs from the system clock by %v", d)
	}
}
