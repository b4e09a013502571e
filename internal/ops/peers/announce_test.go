package peers

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/peers/peerstest"
)

func TestAnnouncements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, a, b := startPair(t)
		before := len(network.Frames())
		time.Sleep(10 * Interval)
		if sent := len(network.Frames()) - before; sent != 20 {
			t.Errorf("two idle nodes sent %d frames in ten intervals, want 20", sent)
		}

		c := startNode(t, network, 3)
		synctest.Wait()
		if heard := c.announcements(); len(heard) != 2 {
			t.Errorf("a new node has heard %+v, want both others", heard)
		}

		b.stop()
		for _, old := range network.Frames() {
			a.receive(old)
		}
		heard := a.announcements()
		if last := heard[len(heard)-1]; last.Node != 2 || !last.Last {
			t.Errorf("the newest announcement is %+v, want the last one of node 2", last)
		}
	})
}

func TestNumberOfNodesIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t, &peerstest.Network{}, 1)
		announce := func(instance uint64) {
			n.receive(encodeFrame(header{Kind: kindAnnouncement, From: instance, ID: 1}, announcementBody{}))
		}
		for instance := range uint64(MaxNodes + 1) {
			announce(instance)
		}
		time.Sleep(forgetAfter + 2*Interval)
		announce(MaxNodes)

		if heard, dropped := len(n.announcements()), n.Stats().Dropped.Load(); heard != MaxNodes+1 || dropped != 1 {
			t.Errorf("heard %d nodes and dropped %d announcements, want %d and 1", heard, dropped, MaxNodes+1)
		}
	})
}
