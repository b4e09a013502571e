package main

import (
	"fmt"
	"runtime"
	"strings"
	"time"
)

// disk holds the properties of a disk that limit the broker.
type disk struct {
	syncLatency time.Duration // median
	writeRate   float64       // bytes per second
}

// host is an example machine for which the page estimates the capacity.
type host struct {
	name      string
	memory    float64 // bytes
	cores     float64
	coreSpeed float64 // relative to the machine that ran the benchmark
	diskSize  float64 // bytes
	disk
}

const (
	gib = 1 << 30
	// brokerShare is the fraction of each resource that the broker may use. The rest is left for
	// the operating system and for load peaks.
	brokerShare = 0.5
	// Under load, a message waits at worst for the sync in progress and then for its own.
	syncsPerAck = 2
	retention   = 72 * time.Hour // the default of retentionTime
)

// hosts returns the example machines. The speeds of the Raspberry Pi are assumed, not measured.
// Its core speed is relative to the AMD EPYC of the current report.
func (c *capacity) hosts() []host {
	sdCard := disk{syncLatency: 10 * time.Millisecond, writeRate: 10e6}
	return []host{
		{name: "Raspberry Pi 4, 2 GiB, 4 cores", memory: 2 * gib, cores: 4, coreSpeed: 0.1, diskSize: 32e9, disk: sdCard},
		{name: "4 GiB, 2 cores", memory: 4 * gib, cores: 2, coreSpeed: 1, diskSize: 100e9, disk: c.disk},
		{name: "64 GiB, 16 cores", memory: 64 * gib, cores: 16, coreSpeed: 1, diskSize: 2000e9, disk: c.disk},
	}
}

// estimateRate returns the operations per second of a measured workload on h, and names the limit.
// The workload has inFlight operations that wait for a sync. With 0, it does not use the disk.
func (h host) estimateRate(o *outcome, inFlight int) (rate float64, limit string) {
	rate, limit = brokerShare*h.cores*h.coreSpeed*1e6/o.perMsg, "CPU"
	if inFlight == 0 {
		return rate, limit
	}
	if writes := brokerShare * h.writeRate / max(o.written, payload); writes < rate {
		rate, limit = writes, "write rate"
	}
	if syncs := float64(inFlight) / (syncsPerAck * h.syncLatency.Seconds()); syncs < rate {
		rate, limit = syncs, "sync latency"
	}
	return rate, limit
}

// estimateSingleDevice returns the messages per second of one client that waits for each PUBACK. It
// replaces the sync in the measured round trip with the sync of h.
func (c *capacity) estimateSingleDevice(h host) float64 {
	work := max(c.base[basePuback].value/1e6-c.disk.syncLatency.Seconds(), 0)
	return 1 / (work/h.coreSpeed + h.syncLatency.Seconds())
}

// workload is a row of the estimated rates.
type workload struct {
	title, scenario string
	inFlight        int
}

func workloads() []workload {
	return []workload{
		{"QoS 1 deliveries per second, 1,000 devices with one message at a time", baseDevices, devices},
		{"QoS 1 deliveries per second, 4 pipelined clients", baseQoS1, 4 * window},
		{"QoS 0 deliveries per second, 4 pipelined clients", baseQoS0, 0},
		{"persistent-session CONNECTs per second", baseConnect, stormClients},
	}
}

// writeEstimates writes the capacity of the example machines, extrapolated from the measurements.
func (c *capacity) writeEstimates(b *strings.Builder) {
	c.writeAssumptions(b)
	row := func(title string, cell func(h host) string) []string {
		cells := []string{title}
		for _, h := range c.hosts() {
			cells = append(cells, cell(h))
		}
		return cells
	}
	line := func(title string, figure func(h host) float64) {
		writeRow(b, row(title, func(h host) string { return count(int(roundDown(figure(h)))) })...)
	}

	writeHeader(b, row("machine", func(h host) string { return h.name })...)
	line("speed of a core, % of a measured core", func(h host) float64 { return 100 * h.coreSpeed })
	line("sync latency p50, µs", func(h host) float64 { return float64(h.syncLatency.Microseconds()) })
	line("write rate, MB/s", func(h host) float64 { return h.writeRate / 1e6 })
	line("disk size, GB", func(h host) float64 { return h.diskSize / 1e9 })
	b.WriteString("\n")

	writeHeader(b, row("estimated capacity", func(h host) string { return h.name })...)
	for _, g := range c.growths {
		if each := c.bytesEach(g); each > 0 && g.custom == nil && g.deliver == nil && !g.persistent {
			line(g.items, func(h host) float64 { return (brokerShare*h.memory - float64(c.base[baseStart].memory)) / each })
		}
	}
	line("QoS 1 messages per second, one device with one message at a time", c.estimateSingleDevice)
	for _, w := range workloads() {
		writeRow(b, row(w.title, func(h host) string {
			rate, limit := h.estimateRate(c.base[w.scenario], w.inFlight)
			return count(int(roundDown(rate))) + " (" + limit + ")"
		})...)
	}
	line("average messages per second that the disk can keep for 3 days", func(h host) float64 {
		return brokerShare * h.diskSize / c.storedBytes / retention.Seconds()
	})
	b.WriteString("\nAbove the rate in the last row, plan for a larger disk or a shorter `retentionTime`. " +
		"The estimates exclude the kernel's memory for sockets. To reach these numbers, `maxConn`, " +
		"`maxPublishRate` and the other [limits](../docs/reference/configuration.md) must be set high enough.\n")
}

func (c *capacity) writeAssumptions(b *strings.Builder) {
	b.WriteString("\n## Estimates\n\n**The estimates are extrapolated, not measured.** The memory limits use the bytes per item at the " +
		"largest size measured above. The rates use these costs per operation, from benchmark scenarios on the same machine:\n\n")
	writeHeader(b, "workload", "measured", "CPU µs", "bytes written")
	for _, w := range workloads() {
		o := c.base[w.scenario]
		writeRow(b, w.title+" (`"+w.scenario+"`)", number(o.value), number(o.perMsg), count(int(o.written)))
	}
	for _, name := range baseScenarios() {
		writeDisturbance(b, "`"+name+"`", c.base[name])
	}
	fmt.Fprintf(b, `
A single device waits %s µs for a PUBACK (p50). A message with a %d-byte payload takes %s bytes of
disk space. The estimates assume that:

- The broker uses half of the memory, the cores, the disk's write rate and the disk's size.
- Each row is the only load on the broker.
- Stored data is limited by disk space, because the broker keeps only caches in memory.
- Memory per item stays constant beyond the measured sizes.
- A rate is limited by CPU time, the write rate or the sync latency. The table names the lowest limit.
- The CPU limit is proportional to the number of cores. Only a %d-core machine was measured.
- Under load, each message in flight waits for two syncs: the one in progress, and its own. That is
  the worst case, because a slow disk [needs only one](../docs/design/embedded-log.md#gathering-a-window)
  for publishers that keep their windows full.
- The servers have disks as fast as the measured one. The speeds of the Raspberry Pi and its SD card
  are assumptions.

`, number(c.base[basePuback].value), payload, number(c.storedBytes), runtime.NumCPU())
}

// bytesEach returns the memory per item at the largest step, or 0 if it is too small to measure.
func (c *capacity) bytesEach(g growth) float64 {
	all := c.steps[g.name]
	if len(all) == 0 {
		return 0
	}
	last := all[len(all)-1]
	return max(float64(last.memory)/float64(last.n), 0)
}

// roundDown rounds v down to two significant digits.
func roundDown(v float64) float64 {
	step := 1.0
	for v/step >= 100 {
		step *= 10
	}
	return float64(int64(v/step)) * step
}
