package metrics

import (
	"runtime"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/rocketmqtt/rocketmqtt/internal/base/version"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

const namespace = "rocketmqtt"

// newRegistry returns a registry with the broker's metrics, the Go runtime and process metrics, and
// the build information. It includes the node's address unless that is empty.
func newRegistry(o Options) *prometheus.Registry {
	r := prometheus.NewPedanticRegistry()
	r.MustRegister(
		newCollector(&reader{snapshot: o.Snapshot, problems: o.Problems}),
		buildInfo(),
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	)
	if o.Address != "" {
		r.MustRegister(nodeInfo(o.Address))
	}
	return r
}

// collector converts one snapshot to metrics on each scrape. This keeps the values of a scrape
// consistent with each other, and keeps Prometheus off the broker's hot paths.
type collector struct {
	reader   *reader
	families []family
	descs    []*prometheus.Desc // parallel to families
}

func newCollector(r *reader) *collector {
	c := &collector{reader: r, families: families()}
	for i := range c.families {
		f := &c.families[i]
		c.descs = append(c.descs, prometheus.NewDesc(prometheus.BuildFQName(namespace, "", f.name), f.help, f.labels, nil))
	}
	return c
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range c.descs {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(to chan<- prometheus.Metric) {
	s, problems := c.reader.read()
	for i := range c.families {
		switch f, desc := &c.families[i], c.descs[i]; {
		case f.name == problemFamily:
			for _, name := range problems {
				to <- prometheus.MustNewConstMetric(desc, f.kind, 1, name)
			}
		case s == nil:
		case f.histogram == nil:
			for _, one := range s.series[f.name] {
				to <- prometheus.MustNewConstMetric(desc, f.kind, float64(one.value), one.labels...)
			}
		case s.Store != nil:
			to <- constHistogram(desc, f.histogram(s.Store))
		}
	}
}

func constHistogram(desc *prometheus.Desc, h local.Histogram) prometheus.Metric {
	counts := make(map[float64]uint64, len(h.Bounds))
	for i, bound := range h.Bounds {
		counts[bound] = h.Counts[i]
	}
	total := uint64(0)
	if len(h.Counts) > 0 {
		total = h.Counts[len(h.Counts)-1]
	}
	return prometheus.MustNewConstHistogram(desc, total, h.Sum, counts)
}

// buildInfo returns the build_info metric.
func buildInfo() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: namespace, Name: "build_info", Help: "Always 1. The labels give the versions of the broker and of Go.",
		ConstLabels: prometheus.Labels{"version": version.String(), "go_version": runtime.Version()},
	}, func() float64 { return 1 })
}

const nodeHelp = "Always 1. The label is the localAddress setting. Absent if localAddress is not set."

// nodeInfo returns the node_info metric.
func nodeInfo(address string) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: namespace, Name: "node_info", Help: nodeHelp,
		ConstLabels: prometheus.Labels{"address": strings.ToValidUTF8(address, "\uFFFD")},
	}, func() float64 { return 1 })
}
