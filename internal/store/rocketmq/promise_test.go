package rocketmq

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// brokerConf is what a broker's GET_BROKER_CONFIG says: its defaults, and then some. 4.9 has no key of the second line.
func brokerConf(version, more string) string {
	conf := "flushDiskType=ASYNC_FLUSH\nbrokerRole=ASYNC_MASTER\ntransientStorePoolEnable=false\nenableDLegerCommitLog=false\n"
	if version != "4.9" {
		conf += "inSyncReplicas=1\nminInSyncReplicas=1\nallAckInSyncStateSet=false\nenableControllerMode=false\nenableSlaveActingMaster=false\nenableAutoInSyncReplicas=false\nrecheckReputOffsetFromCq=false\n"
	}
	return conf + strings.ReplaceAll(more, " ", "\n") // the last one of a key counts
}

// Each combination of a broker's settings, with what docs/rocketmq.md says of it.
func TestPromise(t *testing.T) {
	const (
		slave  = "a slave has them too"
		alone  = "no slave is waited for"
		late   = "requireSendOk=false"
		power  = "survive a power loss ("
		cache  = "and of the brokers, not a power loss"
		loose  = "not always one of a broker"
		group  = "not a power loss of all"
		nobody = "not known"
	)
	f := testkit.StartFarm(t, 1, "t")
	var conf atomic.Pointer[string] // nil: access control does not tell
	f.Brokers[0].Hook = func(r *remotingtest.Request) bool {
		now := conf.Load()
		if r.Code != 26 || now == nil {
			return false
		}
		r.Reply(0, "", nil, []byte(*now))
		return true
	}
	s, strict := startStore(t, f, Options{Java: java.Settings{Dispatch: java.Never}}), startStore(t, f, Options{Java: java.Settings{Dispatch: java.Never}, RequireSendOK: true})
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
		{"5", "transientStorePoolEnable=true", false, []string{loose, "transientStorePoolEnable=true on broker-a"}},
		{"4.9", "transientStorePoolEnable=true", false, []string{loose}},
		{"4.9", "brokerRole=SYNC_MASTER", true, []string{cache, slave}},
		{"5", "brokerRole=SYNC_MASTER", true, []string{cache, alone}},
		{"5", "brokerRole=SYNC_MASTER inSyncReplicas=2", false, []string{cache, slave, late}},
		{"5", "brokerRole=SYNC_MASTER flushDiskType=SYNC_FLUSH inSyncReplicas=2", true, []string{power, slave}},
		{"5", "brokerRole=SYNC_MASTER enableSlaveActingMaster=true enableAutoInSyncReplicas=true inSyncReplicas=2", true, []string{cache, alone}},
		{"5", "brokerRole=SYNC_MASTER enableControllerMode=true flushDiskType=SYNC_FLUSH", true, []string{loose, alone, "allAckInSyncStateSet"}},
		{"5", "brokerRole=SYNC_MASTER enableControllerMode=true allAckInSyncStateSet=true", true, []string{cache, alone}},
		{"5", "brokerRole=SYNC_MASTER enableControllerMode=true allAckInSyncStateSet=true minInSyncReplicas=2", true, []string{cache, slave}},
		{"4.9", "enableDLegerCommitLog=true flushDiskType=SYNC_FLUSH", false, []string{group}},
		{"5", "enableDLegerCommitLog=true flushDiskType=SYNC_FLUSH", false, []string{loose, "enableDLegerCommitLog=true"}},
	} {
		now := brokerConf(test.version, test.conf)
		conf.Store(&now)
		s := s
		if test.strict {
			s = strict
		}
		s.cluster.CheckDurability(t.Context())
		certain, text := s.Promise()
		for _, part := range []string{slave, alone, late, power, cache, loose, group, nobody} {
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
				t.Errorf("%s %s: %q does not say %q", test.version, test.conf, text, w)
			}
		}
		if certain != strings.Contains(text, power) {
			t.Errorf("%s %s: survives a power loss: %v", test.version, test.conf, certain)
		}
	}

	_, before := s.Promise()
	f.Brokers[0].Server.Stop()
	s.cluster.CheckDurability(t.Context())
	if _, text := s.Promise(); text != before {
		t.Errorf("when the broker is away: %q, before %q", text, before)
	}
	f.Brokers[0].Server.Restart()
	conf.Store(nil)
	testutil.Eventually(t, "it is not known any more", func() bool {
		s.cluster.CheckDurability(t.Context())
		_, text := s.Promise()
		return strings.Contains(text, nobody)
	})
}
