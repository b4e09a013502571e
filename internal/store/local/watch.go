package local

import (
	"cmp"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// watchFiles fails the store when its files are deleted or replaced. Writes to an open file keep
// succeeding after that, so the store would otherwise acknowledge messages that are lost on
// restart.
func (s *Store) watchFiles(anchors []*kv.Anchor) {
	tick := syncutil.NewTicker(kv.AnchorInterval)
	defer tick.Stop()
	for {
		select {
		case <-s.stop:
			return
		case <-tick.C:
		}
		last := s.segmentAnchor.Load()
		err := last.Check()
		// Retention may have deleted that segment in the meantime.
		if last != s.segmentAnchor.Load() {
			err = nil
		}
		for _, a := range anchors {
			err = cmp.Or(a.Check(), err)
		}
		if err != nil {
			s.fail("check the data directory", err) //nolint:errcheck // fail records the error
			return
		}
	}
}

func (s *Store) anchorSegment(seg *segment) {
	s.segmentAnchor.Store(kv.NewAnchor(s.plainFS, seg.path))
}
