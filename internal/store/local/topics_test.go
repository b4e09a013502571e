package local_test

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// readMatching returns the offsets of the messages that match filter. hint is the filter given to
// the topic index, so "#" forces a full scan.
func readMatching(t *testing.T, s *local.Store, from int64, hint, filter string) (offsets []int64) {
	t.Helper()
	q := &store.Query{Filters: []string{hint}, Match: func(name string) bool { return topic.Match(filter, name) }}
	for {
		recs, next, _, err := s.Read(store.Position{Offset: from}, q, 2000)
		testutil.Must(t, err)
		if next == from {
			return offsets
		}
		for i := range recs {
			offsets = append(offsets, recs[i].Offset)
		}
		from = next
	}
}
