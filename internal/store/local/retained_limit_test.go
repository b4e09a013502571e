package local_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The replay of the log neither retains such a message nor keeps its predecessor.
func TestNotRetainedClearsAfterCrash(t *testing.T) {
	for _, queued := range [][]string{nil, {"#"}} {
		for qos := range byte(3) {
			t.Run(fmt.Sprint(queued, qos), func(t *testing.T) {
				withPipeline(t, local.Options{Queued: store.NewQueuedTopics(queued)}, func(p *pipeline) {
					for _, m := range []*store.Message{
						{Topic: "door", Payload: []byte("locked"), QoS: 1, Retain: true},
						{Topic: "door", Payload: []byte("forced open"), QoS: qos, Retain: true, NotRetained: true},
						{Topic: "lamp", Payload: []byte("on"), QoS: 1, Retain: true},
					} {
						_, err := store.Await(func(done store.Completion) { p.Append(m, done, 0) })
						testutil.Must(p.T, err)
					}
					synctest.Wait()

					o := p.opts
					o.FS = p.disk.Mem().CrashClone(vfs.CrashCloneCfg{})
					s, err := local.Open(o)
					testutil.Must(p.T, err)
					defer s.Close()
					if recs, _, err := s.FindRetained("#", "", nil, 1<<20); err != nil || len(recs) != 1 || recs[0].Topic != "lamp" {
						p.Errorf("FindRetained returned %+v and %v, want only the lamp", recs, err)
					}
				})
			})
		}
	}
}
