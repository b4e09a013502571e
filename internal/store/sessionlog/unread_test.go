package sessionlog

import (
	"errors"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

func TestUnreadLogIsLagUnlessItsBrokerIsDown(t *testing.T) {
	n := newWorld(t, 1).nodes[0]
	for q := range worldQueues {
		check(t, n.c.Rebuild(q, 0, false))
	}

	for _, outage := range []error{nil, errors.New("connection refused")} {
		n.unavailable = [...]error{outage, outage, outage}
		_, share := n.c.Share("$share/g/t", 0)
		for i, err := range []error{share, n.c.checkReady("c"), n.c.CheckComplete(), n.c.EachDelayed(store.DelayedQuery{}, nil)} {
			if !errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrBehind) != (outage == nil) {
				t.Errorf("with the outage %v, call %d returned %v", outage, i, err)
			}
		}
	}
}
