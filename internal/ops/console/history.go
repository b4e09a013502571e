package console

import (
	"slices"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// historyChart describes one chart of the overview.
type historyChart struct {
	title, unit string
	scale       float64     // converts the values of the series to the unit
	lines       [][2]string // the name of each series, and its label
	optional    bool        // the series are always 0 on a node that does not measure them
}

func historyCharts(standalone bool) []historyChart {
	all := []historyChart{
		{title: "Messages per second", scale: 1, lines: [][2]string{{"received", "In"}, {"sent", "Out"}}},
		{title: "Clients online", scale: 1, lines: [][2]string{{"clients", "Clients"}}},
		{title: "Largest lag, in log records", scale: 1, lines: [][2]string{{"lag", "Lag"}}},
		{title: "CPU, in percent of one core", unit: "%", scale: 100, lines: [][2]string{{"cpu", "CPU"}}, optional: true},
		{title: "Resident memory, in MB", unit: "MB", scale: 1e-6, lines: [][2]string{{"memory", "Memory"}}, optional: true},
		{title: "Traffic, in kB per second", unit: "kB/s", scale: 1e-3, lines: [][2]string{{"receivedBytes", "In"}, {"sentBytes", "Out"}}},
		{title: "Connects per second", scale: 1, lines: [][2]string{{"connects", "Accepted"}, {"refused", "Refused"}}},
		{title: "Undelivered messages per second", scale: 1, lines: [][2]string{{"dropped", "Dropped"}, {"publishesRefused", "Refused"}}},
	}
	if standalone {
		all = append(all, historyChart{title: "Disk wait time, in ms", unit: "ms", scale: 1e3, lines: [][2]string{{"syncSeconds", "Wait"}}})
	}
	return all
}

// chartsOf returns the charts of the overview, or nil if there is nothing to draw yet.
func chartsOf(s admin.Series, standalone bool) (all []*chart) {
	if len(s.Times) < 2 {
		return nil
	}
	times := make([]float64, len(s.Times))
	for i, t := range s.Times {
		times[i] = float64(t)
	}
	measuresProcess := slices.Max(s.Values["memory"]) > 0
	for _, h := range historyCharts(standalone) {
		if h.optional && !measuresProcess {
			continue
		}
		c := &chart{ID: "chart-" + h.lines[0][0], Title: h.title, Times: times, Unit: h.unit, FromZero: true}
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
