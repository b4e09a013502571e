package console

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// plot is a chart of one or two time series, which is rendered as inline SVG.
type plot struct {
	Title string
	Lines []line
	Max   string // the highest value, at the top of the chart
	From  string // the age of the first point
}

type line struct {
	Name   string
	Class  string
	Points string // the points of an SVG polyline
	Area   string // the points of the polygon below the line; first line only
	Now    string
}

// The size of a chart in SVG units. The chart is stretched to the width of its container.
const (
	plotWidth  = 300
	plotHeight = 60
)

type plotSpec struct {
	title  string
	series []string
	names  []string
	format func(float64) string
}

func plotsOf(s admin.Series) []plot {
	seconds := func(v float64) string { return span(v) }
	number := func(v float64) string { return count(int64(v)) }
	var all []plot
	for _, p := range []plotSpec{
		{"Messages per second", []string{"received", "sent"}, []string{"in", "out"}, rate},
		{"Clients online", []string{"clients"}, []string{"now"}, number},
		{"Refused and dropped per second", []string{"refused", "dropped"}, []string{"clients refused", "messages dropped"}, rate},
		{"Disk wait time", []string{"syncSeconds"}, []string{"now"}, seconds},
	} {
		all = append(all, drawPlot(&p, s))
	}
	return all
}

func drawPlot(p *plotSpec, s admin.Series) plot {
	out := plot{Title: p.title}
	if len(s.Times) < 2 {
		return out
	}
	highest := float32(0)
	for _, name := range p.series {
		highest = max(highest, slices.Max(s.Values[name]))
	}
	out.Max = p.format(float64(highest))
	first, last := s.Times[0], s.Times[len(s.Times)-1]
	out.From = span(int(last - first))
	for i, name := range p.series {
		var b strings.Builder
		values := s.Values[name]
		for j, v := range values {
			x := float64(s.Times[j]-first) / float64(max(last-first, 1)) * plotWidth
			y := float64(plotHeight)
			if highest > 0 {
				y -= float64(v/highest) * (plotHeight - 2)
			}
			fmt.Fprintf(&b, "%.1f,%.1f ", x, y)
		}
		l := line{
			Name: p.names[i], Class: []string{"first", "second"}[i], Points: strings.TrimSpace(b.String()),
			Now: p.format(float64(values[len(values)-1])),
		}
		if i == 0 {
			l.Area = fmt.Sprintf("0,%d %s %d,%d", plotHeight, l.Points, plotWidth, plotHeight)
		}
		out.Lines = append(out.Lines, l)
	}
	return out
}
