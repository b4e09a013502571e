package sessions_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/storekit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A CONNECT that follows a fence in the session log does not wait until all sessions of the fenced
// node have been released.
func TestConnectDoesNotWaitForALargeFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		large, other := storekit.Open(t, f, rocketmq.Options{}), storekit.Open(t, f, rocketmq.Options{})
		const clients = 3000
		client := func(i int) string { return fmt.Sprintf("c%04d", i) }
		connected := make(chan error)
		for i := range clients {
			go func() {
				_, err := large.Connect(&store.Change{Kind: store.Connect, Client: client(i), Expiry: 1000})
				connected <- err
			}()
		}
		for range clients {
			testutil.Must(t, <-connected)
		}
		isReleased := func(i int) bool {
			s, err := other.Load(client(i))
			testutil.Must(t, err)
			return s != nil && !s.ConnectedElsewhere
		}

		testutil.Must(t, large.Close()) // It fences itself, and leaves its sessions connected.
		for _, id := range []string{"new", client(clients - 2)} {
			old, err := other.Connect(&store.Change{Kind: store.Connect, Client: id, Expiry: 1000})
			if err != nil || (old == nil) != (id == "new") {
				t.Fatalf("%s resumes %+v: %v", id, old, err)
			}
		}
		if !isReleased(0) || isReleased(clients-1) {
			t.Fatalf("the first session is released: %t, and the last: %t", isReleased(0), isReleased(clients-1))
		}

		time.Sleep(time.Second)
		if !isReleased(clients - 1) {
			t.Error("the last session is still not released")
		}
	})
}
