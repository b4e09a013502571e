package console

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// historyChart describes one chart of the overview.
type historyChart struct {
	title, unit string
	scale       float64     // converts the values of the series to the unit
	lines       [][2]string // the name of each series, and its label
}

// trafficCharts show the result of admin.Cluster.Totals.
var trafficCharts = []historyChart{
	{title: "Messages per second", scale: 1, lines: [][2]string{{"received", "In"}, {"sent", "Out"}}},
	{title: "Devices online", scale: 1, lines: [][2]string{{"devices", "Devices"}}},
	{title: "Largest lag", scale: 1, lines: [][2]string{{"lag", "Lag"}}},
	{
		title: "Refused per second", scale: 1,
		lines: [][2]string{{"refused", "Connects"}, {"publishesRefused", "Publishes"}, {"dropped", "Dropped"}},
	},
}

// resourceCharts returns the charts for a result of Cluster.Series.
func resourceCharts(s admin.Series, span time.Duration, standalone bool) []*chart {
	var all []historyChart
	// not every system reports these
	if memory := s.Values["memory"]; len(memory) > 0 && slices.Max(memory) > 0 {
		all = append(all,
			historyChart{title: "CPU, in percent of one core", unit: "%", scale: 100, lines: [][2]string{{"cpu", "CPU"}}},
			historyChart{title: "Memory", unit: "MiB", scale: 1.0 / (1 << 20), lines: [][2]string{{"memory", "Resident"}}})
	}
	all = append(all,
		historyChart{
			title: "Network", unit: "KiB/s", scale: 1.0 / (1 << 10),
			lines: [][2]string{{"receivedBytes", "In"}, {"sentBytes", "Out"}},
		})

	last := historyChart{title: "Connects per second", scale: 1, lines: [][2]string{{"connects", "Accepted"}, {"refused", "Refused"}}}
	if standalone {
		last = historyChart{title: "Disk wait time", unit: "ms", scale: 1e3, lines: [][2]string{{"syncSeconds", "Wait"}}}
	}
	return chartsOf(s, span, append(all, last))
}

// chartsOf returns the wanted charts, or nil if there is nothing to draw yet. They cover span even
// if the node has less history, so that their time axis agrees with the heading.
func chartsOf(s admin.Series, span time.Duration, wanted []historyChart) (all []*chart) {
	if len(s.Times) < 2 {
		return nil
	}
	times := make([]float64, len(s.Times))
	for i, t := range s.Times {
		times[i] = float64(t)
	}

	for _, h := range wanted {
		c := &chart{ID: "chart-" + h.lines[0][0], Title: h.title, Times: times, Span: span.Seconds(), Unit: h.unit, FromZero: true}
		for _, line := range h.lines {
			values := make([]float64, len(times))
			for i, v := range s.Values[line[0]] {
				values[i] = roundForChart(float64(v) * h.scale)
			}
			c.Series = append(c.Series, chartSeries{Label: line[1], Values: values})
		}
		all = append(all, c)
	}
	return all
}

// roundForChart keeps three significant digits, and all digits before the decimal point.
func roundForChart(v float64) float64 {
	format, digits := byte('g'), 3
	if v >= 100 {
		format, digits = 'f', 0
	}
	// it was just formatted
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(v, format, digits, 64), 64)
	return rounded
}

// Summary describes the chart in words, for screen readers and for browsers without JavaScript.
func (c *chart) Summary() string {
	var parts []string
	number := func(v float64) string { return strings.TrimSpace(strconv.FormatFloat(v, 'f', -1, 64) + " " + c.Unit) }
	for _, s := range c.Series {
		if n := len(s.Values); n > 0 {
			parts = append(parts, s.Label+": latest "+number(s.Values[n-1])+", maximum "+number(slices.Max(s.Values))+".")
		}
	}
	return strings.Join(parts, " ")
}
