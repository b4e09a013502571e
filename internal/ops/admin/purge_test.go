package admin_test

import (
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A node purges by itself when it learns of a ban from another node or from its journal.
func TestPurgeFollowsTheListOfBans(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var bans *ban.List
		n := admintest.Start(t, admintest.Options{Admin: func(o *admin.Options) { bans = o.Bans }})
		n.Connect("stolen").PublishRetained("door/set", "open", 1)
		n.Connect("honest").PublishRetained("lamp/set", "on", 1)
		bans.Merge("a", []byte(`{"kind":"client","value":"stolen","version":1,"purge":true}`+"\n"), 1)
		testutil.Eventually(t, "only the message of the other client remains", func() bool {
			recs, _, err := n.Store().FindRetained(store.AllRetained, "", nil, 1000)
			return err == nil && len(recs) == 1 && recs[0].Topic == "lamp/set"
		})
	})
}
