package console

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// plot is a drawing of one or two series over time, for an inline SVG.
type plot struct {
	Title string
	Lines []line
	Most  string // the highest value, at the top
	From  string // how long ago it begins
}

type line struct {
	Name   string
	Class  string
	Points string // of a polyline
	Area   string // of a polygon below it; of the first line only
	Now    string
}

// Width and height of a drawing, in its own units; it is as wide as its place.
const (
	plotWidth  = 300
	plotHeight = 60
)

type plotted struct {
	title  string
	series []string
	names  []string
	format func(float64) string
}

func plotsOf(s admin.Series) []plot {
	seconds := func(v float64) string { return span(v) }
	number := func(v float64) string { return count(int64(v)) }
	var all []plot
	for _, p := range []plotted{
		{"Messages a second", []string{"received", "sent"}, []string{"in", "out"}, rate},
		{"Clients online", []string{"clients"}, []string{"now"}, number},
		{"Refused and dropped a second", []string{"refused", "dropped"}, []string{"clients refused", "messages dropped"}, rate},
		{"Waiting for the disk", []string{"syncSeconds"}, []string{"now"}, seconds},
	} {
		all = append(all, drawPlot(&p, s))
	}
	return all
}

func drawPlot(p *plotted, s admin.Series) plot {
	out := plot{Title: p.title}
	if len(s.Times) < 2 {
		return out
	}
	most := float32(0)
	for _, name := range p.series {
		most = max(most, slices.Max(s.Values[name]))
	}
	out.Most = p.format(float64(most))
	first, last := s.Times[0], s.Times[len(s.Times)-1]
	out.From = span(int(last - first))
	for i, name := range p.series {
		var b strings.Builder
		values := s.Values[name]
		for j, v := range values {
			x := float64(s.Times[j]-first) / float64(max(last-first, 1)) * plotWidth
			y := float64(plotHeight)
			if most > 0 {
				y -= float64(v/most) * (plotHeight - 2)
			}
			fmt.Fprintf(&b, "%.1f,%.1f ", x, y)
		}
		l := line{Name: p.names[i], Class: []string{"first", "second"}[i], Points: strings.TrimSpace(b.String()), Now: p.format(float64(values[len(values)-1]))}
		if i == 0 {
			l.Area = fmt.Sprintf("0,%d %s %d,%d", plotHeight, l.Points, plotWidth, plotHeight)
		}
		out.Lines = append(out.Lines, l)
	}
	return out
}
