package systemlog

import (
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// ViewDir returns the directory name for the view of a log with the given queues. The name includes
// a hash of the queues, because a view is valid only for the queues from which it was built.
func ViewDir(of string, names []cluster.QueueName) string {
	var h xxhash.Digest
	h.Reset()
	for _, n := range names {
		_, _ = h.WriteString(n.String() + "\n") // Writing to a hash never fails.
	}
	return of + "-" + strconv.FormatUint(h.Sum64(), 16)
}
