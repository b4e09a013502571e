//go:build linux && long

package life

import (
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// TestLongLifeInRealTime adds sockets, the event loops and a real RocketMQ broker. Its warm-up is
// longer, because tombstones are kept for ten minutes regardless of the settings. It has no exact
// heap profile, which would slow the nodes down so much that requests time out on a busy machine.
func TestLongLifeInRealTime(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{Version: rocketmqtest.Default, BrokerConf: map[string]string{
		"fileReservedTime": "1", "mappedFileSizeCommitLog": "1048576", "cleanResourceInterval": "1000",
		"deleteWhen": "00;01;02;03;04;05;06;07;08;09;10;11;12;13;14;15;16;17;18;19;20;21;22;23",
	}})
	w := &world{
		t: t, lifetime: time.Minute, perRole: testutil.Scale(t, 4), namesrv: c.Namesrv(), dial: new(net.Dialer).DialContext,
		listen: func(addr string) (net.Listener, error) { return net.Listen("tcp", addr) },
	}
	// fileReservedTime cannot be less than an hour, but brokers go by the modification time.
	w.expire = func(s sample) {
		dir, expired := filepath.Join(c.Broker(0).StoreDir(), "commitlog"), time.Now().Add(-2*time.Hour)
		for name, size := range fileSizes(dir) {
			s.add(rocketMQBytes, "cluster", size)
			if info, err := os.Stat(dir + name); err == nil && time.Since(info.ModTime()) > 4*w.lifetime {
				_ = os.Chtimes(dir+name, expired, expired) // the file may be gone by now
			}
		}
	}
	w.live(14)
}
