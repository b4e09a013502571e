package cluster

import (
	"strings"
	"testing"
)

// Each broker setting that can lose acknowledged messages yields a useful hint, and safe settings
// yield no finding.
func TestExamineDurability(t *testing.T) {
	for _, tt := range []struct {
		conf map[string]string
		hint string // expected substring of the hint; empty if no finding is expected
	}{
		{map[string]string{"flushDiskType": "SYNC_FLUSH"}, ""},
		{map[string]string{"flushDiskType": "ASYNC_FLUSH"}, "flushDiskType=SYNC_FLUSH"},
		{map[string]string{"flushDiskType": "ASYNC_FLUSH", "brokerRole": "SYNC_MASTER"}, ""},
		{map[string]string{"flushDiskType": "ASYNC_FLUSH", "transientStorePoolEnable": "true"}, "docs/rocketmq/storage.md"},
		{map[string]string{"flushDiskType": "SYNC_FLUSH", "enableControllerMode": "true"}, "docs/rocketmq/storage.md"},
		{map[string]string{"enableDLegerCommitLog": "true"}, ""},
		{map[string]string{"enableDLegerCommitLog": "true", "recheckReputOffsetFromCq": "false"}, "controller"},
		{map[string]string{}, ""},
	} {
		found := examineDurability("b", parseDurability(tt.conf))
		if (len(found) == 0) != (tt.hint == "") || (len(found) > 0 && !strings.Contains(found[0].Hint, tt.hint)) {
			t.Errorf("%v: %+v, want the hint %q", tt.conf, found, tt.hint)
		}
	}
}

func TestExamineWaits(t *testing.T) {
	const v5 = "slaveTimeout=3000 syncFlushTimeout=5000 inSyncReplicas=1 brokerRole=SYNC_MASTER "
	for settings, want := range map[string]string{
		v5 + "flushDiskType=SYNC_FLUSH":                            "",
		v5 + "inSyncReplicas=2":                                    "set slaveTimeout=500",
		v5 + "inSyncReplicas=2 slaveTimeout=500":                   "",
		v5 + "inSyncReplicas=2 brokerRole=ASYNC_MASTER":            "",
		v5 + "inSyncReplicas=2 enableDLegerCommitLog=true":         "",
		v5 + "inSyncReplicas=2 flushDiskType=SYNC_FLUSH":           "set slaveTimeout=500",
		v5 + "enableControllerMode=true":                           "",
		v5 + "enableControllerMode=true allAckInSyncStateSet=true": "set slaveTimeout=500",
		// 4.9.7 and 4.9.0
		"brokerRole=SYNC_MASTER syncFlushTimeout=5000 slaveTimeout=3000": "set slaveTimeout=500",
		"brokerRole=SYNC_MASTER syncFlushTimeout=5000":                   "set syncFlushTimeout=500",
	} {
		conf := map[string]string{}
		for setting := range strings.FieldsSeq(settings) {
			key, value, _ := strings.Cut(setting, "=")
			conf[key] = value
		}
		var hints []string
		for _, f := range examineWaits("b", conf) {
			hint, _, _ := strings.Cut(f.Hint, ";")
			hints = append(hints, hint)
		}
		if got := strings.Join(hints, ", "); got != want {
			t.Errorf("%s: got %q, want %q", settings, got, want)
		}
	}
}
