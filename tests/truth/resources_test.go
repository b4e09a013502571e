//go:build slow || long

package truth

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// compareDisk checks the sizes that the node reports against the file system, and the size of the
// topic tree in the metrics against the API.
func (f *fleet) compareDisk(c *comparison) {
	log := query[admin.Storage](f, "/storage").Log
	usage, err := vfs.Default.GetDiskUsage(f.dataDir)
	testutil.Must(f.t, err)
	const otherWriters = 1 << 30 // the node's figure is a few seconds old, and the disk is shared
	c.between("free disk space", float64(log.DiskFree), float64(usage.AvailBytes)-otherWriters, float64(usage.AvailBytes)+otherWriters)
	c.equal("disk reserve", log.DiskReserve, 1<<20)

	segments, err := filepath.Glob(filepath.Join(f.dataDir, "log", "*.log"))
	testutil.Must(f.t, err)
	size := int64(0) // a segment may be preallocated
	for _, name := range segments {
		info, err := os.Stat(name)
		testutil.Must(f.t, err)
		size += info.Size()
	}
	in, _ := f.traffic()
	c.between("log bytes", float64(log.Bytes), float64(in.acknowledged), float64(size))
	c.between("the log's age", time.Since(log.Oldest).Seconds(), time.Since(f.began).Seconds()-1, time.Since(f.launched).Seconds()+1)

	tree, metrics := query[struct{ Coverage admin.Coverage }](f, "/topics").Coverage, f.metrics()
	c.equal("topics and evictions in the metrics",
		[]any{metrics["topic_tree_topics"], metrics["topic_tree_evictions_total"]}, []any{tree.Topics, 0})
}

// compareProcess checks the uptime and the heap in the values of $SYS. The node runs in this
// process.
func (f *fleet) compareProcess(c *comparison, status map[string]string) {
	number := func(name string) (n float64) {
		_, err := fmt.Sscan(status[name], &n)
		testutil.Must(f.t, err)
		return n
	}
	// $SYS counts from its first update, which a loaded machine can delay.
	c.between("uptime", number("uptime"), math.Floor(f.ended.Sub(f.firstUpdate).Seconds()), time.Since(f.launched).Seconds())
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	c.between("heap/current", number("heap/current"), 1<<18, number("heap/maximum"))
	c.between("heap/maximum", number("heap/maximum"), number("heap/current"), float64(memory.Sys))
}
