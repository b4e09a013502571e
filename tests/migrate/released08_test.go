package migrate_test

// This file tests what format 8 adds to the samples. record_test.go in samples08 describes them.

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// checkCopies checks two sessions that have acknowledged only the second of a message's copies.
func (n *releasedNode) checkCopies() {
	for _, id := range []string{"early", "late"} {
		c, topic := resume(n.t, n.node.TCP, id), "t/"+id+"/a/b"
		for _, want := range []uint32{1, 3, 4} {
			if p := c.ReceiveMessage(topic, "copied", 1); !slices.Equal(p.SubscriptionIDs, []uint32{want}) {
				n.t.Errorf("%s got a copy with the identifiers %v, want %d", id, p.SubscriptionIDs, want)
			}
		}
		finish(c, publisher(n.t, n.node.TCP), "t/"+id+"/other")
	}
}

// The bridge's default client ID came from the host "gateway". A container or a cluster keeps that
// ID, and a machine warns that it has changed. Both log it.
func TestReleasedDefaultID(t *testing.T) {
	t.Parallel()
	remote := broker.Start(t, standalone(t)).TCP
	local := standalone(t)
	unzip(t, samples08+"default-id.zip", local.Dir)
	clustered := &releasedNode{t: t, options: standalone(t, "localAddress=127.0.0.1")}
	clustered.useRocketMQ(unzipRocketMQ(t, samples08+"default-id-rocketmq.zip", t.TempDir()))

	for _, o := range []broker.Options{local, clustered.options} {
		conf := filepath.Join(t.TempDir(), "mosquitto.conf")
		host, port, _ := strings.Cut(porttest.Addr(t), ":")
		text := fmt.Sprintf("listener %s %s\npersistence true\nconnection cloud\naddress %s\ntopic t/cmd in 1\n", port, host, remote)
		testutil.Must(t, os.WriteFile(conf, []byte(text), 0o600))
		o.Flags = []string{"--conf", conf}
		o.Set = append(o.Set, "bindAddress=127.0.0.1", "maxSessionExpiry=never")

		n := broker.Start(t, o)
		testutil.Eventually(t, "the log has the stored ID", func() bool { return strings.Contains(n.Log(), "gateway.cloud") })
	}
}
