package rocketmq

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// brokerConf returns a GET_BROKER_CONFIG response that has the default settings followed by the
// given space-separated overrides. Version 4.9 lacks the replication settings.
func brokerConf(version, more string) string {
	conf := "flushDiskType=ASYNC_FLUSH\nbrokerRole=ASYNC_MASTER\ntransientStorePoolEnable=false\nenableDLegerCommitLog=false\n"
	if version != "4.9" {
		conf += "inSyncReplicas=1\nminInSyncReplicas=1\nallAckInSyncStateSet=false\nenableControllerMode=false\n" +
			"enableSlaveActingMaster=false\nenableAutoInSyncReplicas=false\nrecheckReputOffsetFromCq=false\n"
	}
	return conf + strings.ReplaceAll(more, " ", "\n") // The last value of a key wins.
}

// Each combination of broker settings yields the durability that docs/rocketmq/storage.md
// documents.
func TestDurability(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const (
			slave       = "also replicated to a slave"
			noSlaveWait = "does not wait for a slave"
			late        = "requireSendOk=false"
			power       = "survive a power loss ("
			cache       = "and of the brokers, not a power loss"
			weak        = "not always a broker crash"
			group       = "not a power loss of all"
			unknown     = "not known"
		)
		f := testkit.StartFakeCluster(t, 1, "t")
		var conf atomic.Pointer[string] // nil means that access control denies the request
		f.Brokers[0].Hook = func(r *remotingtest.Request) bool {
			now := conf.Load()
			if r.Code != 26 || now == nil {
				return false
			}
			r.Reply(0, "", nil, []byte(*now))
			return true
		}
		s, strict := startStore(t, f, Options{Java: java.Settings{Dispatch: java.Never}}), startStore(t, f,
			Options{Java: java.Settings{Dispatch: java.Never}, RequireSendOK: true})
		for _, test := range []struct {
			version, conf string
			strict        bool
			want          []string
		}{
			{"5", "", false, []string{cache}},
			{"4.9", "", false, []string{cache}},
			{"5", "flushDiskType=SYNC_FLUSH", false, []string{power, late}},
			{"5", "flushDiskType=SYNC_FLUSH", true, []string{power}},
			{"5", "flushDiskType=SYNC_FLUSH transientStorePoolEnable=true", true, []string{power}},
			{"5", "transientStorePoolEnable=true", false, []string{weak, "transientStorePoolEnable=true on broker-a"}},
			{"4.9", "transientStorePoolEnable=true", false, []string{weak}},
			{"4.9", "brokerRole=SYNC_MASTER", true, []string{cache, slave}},
			{"5", "brokerRole=SYNC_MASTER", true, []string{cache, noSlaveWait}},
			{"5", "brokerRole=SYNC_MASTER inSyncReplicas=2", false, []string{cache, slave, late}},
			{"5", "brokerRole=SYNC_MASTER flushDiskType=SYNC_FLUSH inSyncReplicas=2", true, []string{power, slave}},
			{
				"5", "brokerRole=SYNC_MASTER enableSlaveActingMaster=true enableAutoInSyncReplicas=true inSyncReplicas=2",
				true,
				[]string{cache, noSlaveWait},
			},
			{
				"5", "brokerRole=SYNC_MASTER enableControllerMode=true flushDiskType=SYNC_FLUSH", true,
				[]string{weak, noSlaveWait, "allAckInSyncStateSet"},
			},
			{"5", "brokerRole=SYNC_MASTER enableControllerMode=true allAckInSyncStateSet=true", true, []string{cache, noSlaveWait}},
			{
				"5", "brokerRole=SYNC_MASTER enableControllerMode=true allAckInSyncStateSet=true minInSyncReplicas=2",
				true,
				[]string{cache, slave},
			},
			{"4.9", "enableDLegerCommitLog=true flushDiskType=SYNC_FLUSH", false, []string{group}},
			{"5", "enableDLegerCommitLog=true flushDiskType=SYNC_FLUSH", false, []string{weak, "enableDLegerCommitLog=true"}},
		} {
			now := brokerConf(test.version, test.conf)
			conf.Store(&now)
			s := s
			if test.strict {
				s = strict
			}
			s.cluster.CheckDurability(t.Context())
			certain, text := s.Durability()
			for _, part := range []string{slave, noSlaveWait, late, power, cache, weak, group, unknown} {
				want := false
				for _, w := range test.want {
					want = want || w == part
				}
				if strings.Contains(text, part) != want {
					t.Errorf("%s %s: %q, want %q", test.version, test.conf, text, test.want)
				}
			}
			for _, w := range test.want {
				if !strings.Contains(text, w) {
					t.Errorf("%s %s: %q does not contain %q", test.version, test.conf, text, w)
				}
			}
			if certain != strings.Contains(text, power) {
				t.Errorf("%s %s: survives a power loss: %v", test.version, test.conf, certain)
			}
		}

		_, before := s.Durability()
		f.Brokers[0].Server.Stop()
		s.cluster.CheckDurability(t.Context())
		if _, text := s.Durability(); text != before {
			t.Errorf("with the broker down: %q, want the previous %q", text, before)
		}
		f.Brokers[0].Server.Restart()
		conf.Store(nil)
		testutil.Eventually(t, "the durability becomes unknown", func() bool {
			s.cluster.CheckDurability(t.Context())
			_, text := s.Durability()
			return strings.Contains(text, unknown)
		})
	})
}
