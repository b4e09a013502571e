//go:build linux && long

package life

import (
	"fmt"
	"slices"
	"strings"
)

// A quantity is something that must level off.
type quantity struct {
	name string
	// A series may exceed its earlier peak by this amount plus this percentage.
	slack, percent int64
}

var (
	heapBytes     = quantity{"heap bytes", 4096, 50} // finds maps and slices, which double
	heapObjects   = quantity{"heap objects", 48, 10}
	totalHeap     = quantity{"total heap bytes", 0, 5}
	goroutines    = quantity{"goroutines", 4, 0}
	openFiles     = quantity{"open files", 4, 0}
	diskBytes     = quantity{"disk bytes", 1024, 10}
	viewKeys      = quantity{"view keys", 4, 5}
	viewBytes     = quantity{"view bytes", 256, 10}
	rocketMQBytes = quantity{"RocketMQ bytes", 1024, 10}
	startupBytes  = quantity{"startup bytes", 1024, 10}
	startupMillis = quantity{name: "startup ms"} // only reported
)

// A series is one part of a quantity, such as the heap of one function.
type series struct {
	quantity
	part string
}

func (s series) String() string { return s.name + " of " + s.part }

// A sample holds the values at the end of one lifetime.
type sample map[series]int64

func (s sample) add(q quantity, part string, n int64) { s[series{q, part}] += n }

// A history has one sample for each lifetime.
type history []sample

func (h history) valuesOf(s series) (values []int64) {
	for _, sample := range h {
		values = append(values, sample[s])
	}
	return values
}

// grows reports whether the last three values all exceed the peak of the warm-up.
func (q quantity) grows(values []int64, warmUp int) bool {
	peak := slices.Max(values[:warmUp])
	// A reused buffer may double once at any time, but a leak has also grown during the warm-up.
	if q == startupMillis || (q == heapBytes && peak <= slices.Max(values[:warmUp/2])*5/4) {
		return false
	}
	return slices.Min(values[len(values)-3:]) > peak+peak*q.percent/100+q.slack
}

// fillingSlowly lists what has a fixed limit that the warm-up may not reach. Each may grow up
// to the given size. Add an entry only if the code has such a limit, and name it.
var fillingSlowly = map[string]int64{
	"/MANIFEST-N":    128 << 10, // kv.maxManifestBytes, for this and the previous manifest
	"gateway/index/": 512 << 10, // the one run that is younger than retentionTime
	"/ballast/N":     8 << 20,   // space.maxBallast
	"'b'":            16 << 10,  // the nodes of measureStartup, for sessionlog.fencedPeerTTL

	"bridge/mirror.(*Mirror).put":           4 << 20,   // mirror.Limits
	"protocol/remoting.append":              4 << 20,   // remoting.maxRetainedBuffer
	"ops/metrics.":                          2 << 20,   // admin.oldSamples, which cover an hour
	"ops/admin.(*points).put":               1 << 20,   // the console's charts of one day
	"store/local.(*Store).noteEndLocked":    64 << 10,  // swept at 1,024 publishers and topics
	"rocketmq/codec.(*Decoder).internTopic": 512 << 10, // codec.internSize
	"rocketmq/registry.(*nameSet).put":      512 << 10, // registry.maxNamesPerShard
}

func (s series) isFilling(last sample) bool {
	size := last[series{heapBytes, s.part}] + last[series{diskBytes, s.part}] + last[series{viewBytes, s.part}]
	for name, limit := range fillingSlowly {
		if strings.Contains(s.part, name) {
			return size <= limit
		}
	}
	return false
}

// growing describes the series that have not leveled off.
func (h history) growing(warmUp int) (found []string) {
	for s := range h[len(h)-1] {
		values := h.valuesOf(s)
		if s.grows(values, warmUp) && !s.isFilling(h[len(h)-1]) {
			found = append(found, fmt.Sprint(s, ": ", values))
		}
	}
	slices.Sort(found)
	return found
}

// totals describes each quantity, by site where that is known.
func (h history) totals() (lines []string) {
	var sums history
	for _, all := range h {
		sum := sample{}
		for s, n := range all {
			site, _, _ := strings.Cut(s.part, "/")
			if s.quantity == heapBytes || s.quantity == heapObjects {
				site = "all nodes"
			}
			sum.add(s.quantity, site, n)
		}
		sums = append(sums, sum)
	}
	for s := range sums[len(sums)-1] {
		lines = append(lines, fmt.Sprint(s, ": ", sums.valuesOf(s)))
	}
	slices.Sort(lines)
	return lines
}
