package node

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

// Sessions end by the time of the embedded store, which does not follow a clock that somebody sets; events tell what the machine's clock says.
func TestSessionsEndByTheTimeOfTheStore(t *testing.T) {
	ahead := func() time.Time { return time.Now().Add(1000 * time.Hour) }
	s, err := local.Open(local.Options{Dir: t.TempDir(), DiskReserve: -1, Wall: ahead})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	p := &Node{cfg: &config.Config{}, store: s, embedded: s}
	p.openFollowing()
	defer p.following.close()
	o := p.sessionOptions()
	if d := time.Until(o.Now()); d < 999*time.Hour {
		t.Errorf("sessions are %v ahead of the machine, and the store 1000 h", d)
	}
	if d := time.Until(o.Wall()).Abs(); d > time.Hour {
		t.Errorf("events are %v off", d)
	}
}
