package local_test

import (
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// leftOutStandalone returns the cases that do not apply to the embedded store, with the reasons.
func leftOutStandalone() map[string]string {
	return map[string]string{
		"a node acquires and releases the units of a group": "Only a cluster divides a group among its nodes.",
	}
}

// Runs the store conformance suite. Some configurations make the segments and the cache so small
// that the cases span many of them.
func TestConformance(t *testing.T) {
	for _, c := range testutil.Sample(1, []struct {
		name   string
		opts   local.Options
		prefix string
		turns  bool
	}{
		{name: "defaults"},
		{name: "under a first-level topic", prefix: "first"},
		{name: "small segments", opts: local.Options{SegmentSize: 8 << 10, RecentBytes: 4 << 10}},
		{name: "on event loops", opts: local.Options{SegmentSize: 8 << 10}, turns: true},
		{name: "without the cache", opts: local.Options{RecentBytes: -1}},
	}) {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			storetest.Run(t, storetest.Options{LeftOut: leftOutStandalone()}, func(t *testing.T, clock *storetest.Clock) storetest.Backend {
				b := backend(t, clock, c.opts)
				b.Prefix = c.prefix
				if open := b.Open; c.turns {
					b.Open = func() (storetest.Store, error) {
						s, err := open()
						if err != nil {
							return nil, err
						}
						return onLoop{s.(*local.Store)}, nil
					}
				}
				return b
			})
		})
	}
}

// onLoop wraps each append in an event loop iteration, so that the calling goroutine commits it.
type onLoop struct{ *local.Store }

func (s onLoop) Append(m *store.Message, done store.Completion, token uint64) {
	s.BeginBatch()
	defer s.EndBatch(nil)
	s.Store.Append(m, done, token)
}

// backend returns a backend whose store is on a file system that can crash.
func backend(t *testing.T, clock *storetest.Clock, opts local.Options) storetest.Backend {
	fs := crashfs.New(1)
	opts.Dir, opts.Clock, opts.DiskReserve, opts.MaxRecord = "data/broker", clock.Now, -1, 2<<20
	opts.CheckInterval = 10 * time.Millisecond
	var open *local.Store
	return storetest.Backend{
		TooLarge: 2 << 20,
		Open: func() (storetest.Store, error) {
			opts.FS = fs
			s, err := local.Open(opts)
			if err != nil {
				return nil, err
			}
			open = s
			return s, nil
		},
		Crash: func() {
			fs.Crash()
			open.Close() //nolint:errcheck // writes fail after the crash
			fs = fs.Restart()
		},
	}
}
