//go:build slow || long || race

package node_test

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// startBridge connects node a to hub.
func (c *laggingCluster) startBridge(hub *simulated, topics string) {
	settings := append([]string{"bridge.hub.address=" + hub.Node().Addr().String(), "bridge.hub.topics=" + topics}, c.settings...)
	c.a.Reload(nodetest.Config(hub.t, "", settings...))
}

// A bridge that took a failed lookup for a missing value would deliver t/both/same again.
func TestBridgeOutlastsLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, hub := startLaggingCluster(t), simulate(t)
		remote, local := hub.Connect("remote", noKeepAlive), c.b.Connect("local", noKeepAlive)
		remote.PublishRetained("t/both/same", "1", 1)
		remote.PublishRetained("t/both/remote", "1", 1)
		remote.Subscribe("t/config", 1)
		c.publisher.PublishRetained("t/both/same", "1", 1)
		local.Subscribe("t/both/#", 1)
		local.ReceiveMessage("t/both/same", "1", 1)

		c.fallBehind(300)
		c.startBridge(hub, "t/both/# in 1; t/config out 1")
		time.Sleep(5 * time.Minute)
		remote.ReceiveMessage("t/config", "old 299", 1)
		local.ReceiveMessage("t/both/remote", "1", 1)
		expectSilence(t, local, time.Second)
	})
}

func TestShutdownWhileBridgeWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, hub := startLaggingCluster(t), simulate(t)
		hub.Connect("remote").PublishRetained("t/x", "1", 1)
		c.fallBehind(300)
		c.startBridge(hub, "t/# both 1")
		time.Sleep(20 * time.Second)

		began := time.Now()
		c.a.Stop()
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("the shutdown took %v", took)
		}
	})
}

func TestPurgeOutlastsLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startLaggingCluster(t)
		c.fallBehind(100)
		if _, err := c.a.admin().Ban(t.Context(), admin.NewBan{Kind: "client", Value: "publisher", Purge: true}); err == nil {
			t.Error("an incomplete purge is reported as a success")
		}
		time.Sleep(2 * time.Minute)
		c.a.expectRetained("t/#", 0)
	})
}

func TestExportAndImportOutlastLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, file := startLaggingCluster(t), new(bytes.Buffer)
		c.fallBehind(100)
		c.publisher.PublishRetained("t/last", "1", 1)
		testutil.Must(t, c.a.admin().Export(t.Context(), file))

		c.fallBehind(100)
		c.publisher.PublishRetained("t/last", "", 1)
		_, err := c.a.admin().Import(t.Context(), file, transfer.ImportOptions{})
		testutil.Must(t, err)
		c.a.expectRetained("t/last", 1)
	})
}
