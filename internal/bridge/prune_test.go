package bridge_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// More values than the mirror has room for expire over time. The bridge still notices afterward
// that a value was deleted during an outage.
func TestExpiredValuesLeaveTheMirror(t *testing.T) {
	simulate(t, "incoming values", func(_ *testing.T, s *site) {
		s.memory, s.a.retained = 64<<10, map[string]string{"old": "kept", "deleted": "gone"}
		s.start("topics=# both 1", "protocolVersion=5", "notifications=false", "reconnectMin=1s", "reconnectMax=2s")
		s.awaitAddress("a")
		for round := range 30 {
			s.a.do(func() {
				for i := range 100 {
					name := fmt.Appendf(nil, "%d/%d", round, i)
					s.a.send(&mqtt.Publish{Topic: name, Payload: name, Retain: true, HasMessageExpiry: true, MessageExpiry: 2})
				}
			})
			time.Sleep(5 * time.Second)
		}
		s.a.cut(true)
		s.a.do(func() { s.a.retained = map[string]string{"old": "kept", "new": "added"} })
		s.a.cut(false)
		time.Sleep(time.Minute)
		s.expectRetained(s.a, "after the outage", map[string]string{"old": "kept", "new": "added"})
	})
}
