package local_test

import (
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestSyncSurvivesPowerLoss(t *testing.T) {
	withPipeline(t, local.Options{NoSync: true, FlushInterval: time.Hour, MaxIndexBytes: -1}, func(p *pipeline) {
		<-p.submit("t", "imported")
		testutil.Must(p.T, p.Sync())
		afterLoss := copyWith(p.T, p.disk.Mem().CrashClone(vfs.CrashCloneCfg{}), 0, nil)
		testutil.Must(p.T, p.Close())

		p.disk = afterLoss
		p.reopen()
		if got := readAll(p.T, p.Store, store.Position{}, "t"); !slices.Equal(got, []string{"imported"}) {
			p.Errorf("the log has %q", got)
		}
	})
}
