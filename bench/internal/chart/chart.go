// Package chart draws benchmark results as SVG charts.
package chart

import (
	"bytes"
	"fmt"
	"image/color"
	"slices"
	"strconv"
	"strings"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/font"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgsvg"
)

const (
	width       = 760 // in typographic points
	barWidth    = 9
	groupGap    = 22
	margins     = 70 // height reserved for the title, legend and axis labels of a bar chart
	curveHeight = 300
	textGap     = 8

	// legendScale is the length of the value axis relative to the longest bar. The extra space
	// holds the legend.
	legendScale = 1.3
)

// Chart holds the fields that all chart types share.
type Chart struct {
	Title string
	Value string // label of the value axis
}

// Series holds the results of one broker.
type Series struct {
	Name   string
	Color  int       // palette index; a broker has the same color in every chart
	Values []float64 // one per group; 0 means no result
}

// Bars is a horizontal bar chart. Each group has one bar per series.
type Bars struct {
	Chart
	Groups []string
	Series []Series
}

// SVG draws the chart, with the first group at the top.
func (b *Bars) SVG() ([]byte, error) {
	p := b.plot()
	p.Legend.Top = false
	for i, s := range b.Series {
		values := slices.Clone(s.Values)
		slices.Reverse(values)
		bars, err := plotter.NewBarChart(plotter.Values(values), barWidth)
		if err != nil {
			return nil, fmt.Errorf("draw %s: %w", s.Name, err)
		}
		bars.Horizontal, bars.Color, bars.LineStyle.Width = true, colorOf(s.Color), 0
		bars.Offset = vg.Length(float64(len(b.Series)-1)/2-float64(i)) * barWidth
		p.Add(bars)
		p.Legend.Add(s.Name, bars)
	}
	groups := slices.Clone(b.Groups)
	slices.Reverse(groups)
	p.NominalY(groups...)
	p.X.Label.Text, p.X.Min, p.X.Tick.Marker = b.Value, 0, plot.TickerFunc(groupedTicks)
	p.X.Max *= legendScale
	// Leave extra room, because a browser that lacks the font draws the labels wider.
	p.Y.Padding, p.Title.Padding = 3*textGap, textGap
	p.Legend.XOffs, p.Legend.Padding = -textGap, 1
	return render(p, margins+vg.Length(len(b.Groups)*(len(b.Series)*barWidth+groupGap)))
}

// Point is one measurement.
type Point struct{ At, Value float64 }

// Line holds the points of one series, in order.
type Line struct {
	Name   string
	Points []Point
}

// Curve is a line chart with a logarithmic x-axis.
type Curve struct {
	Chart
	XLabel string // label of the x-axis
	Lines  []Line
}

// SVG draws the curve.
func (c *Curve) SVG() ([]byte, error) {
	p := c.plot()
	p.Legend.Top, p.Legend.Left = true, true
	for i, l := range c.Lines {
		points := make(plotter.XYs, len(l.Points))
		for n, at := range l.Points {
			points[n] = plotter.XY{X: at.At, Y: at.Value}
		}
		line, dots, err := plotter.NewLinePoints(points)
		if err != nil {
			return nil, fmt.Errorf("draw %s: %w", l.Name, err)
		}
		line.Color, line.Width, dots.Color, dots.Shape = colorOf(i), vg.Points(2), colorOf(i), draw.CircleGlyph{}
		p.Add(line, dots)
		if l.Name != "" {
			p.Legend.Add(l.Name, line, dots)
		}
	}
	p.X.Scale, p.X.Tick.Marker = plot.LogScale{}, plot.TickerFunc(powerOfTenTicks)
	p.X.Label.Text, p.Y.Label.Text, p.Y.Min, p.Y.Tick.Marker = c.XLabel, c.Value, 0, plot.TickerFunc(groupedTicks)
	return render(p, curveHeight)
}

func (c *Chart) plot() *plot.Plot {
	p := plot.New()
	p.Title.Text = c.Title
	for _, f := range []*font.Font{
		&p.Title.TextStyle.Font, &p.Legend.TextStyle.Font, &p.X.Label.TextStyle.Font, &p.Y.Label.TextStyle.Font,
		&p.X.Tick.Label.Font, &p.Y.Tick.Label.Font,
	} {
		f.Variant = "Sans"
	}
	p.Add(plotter.NewGrid())
	return p
}

// powerOfTenTicks returns a tick for each power of ten in the range.
func powerOfTenTicks(low, high float64) (ticks []plot.Tick) {
	for v := 1.0; v <= high; v *= 10 {
		if v >= low {
			ticks = append(ticks, plot.Tick{Value: v, Label: label(v)})
		}
	}
	return ticks
}

// groupedTicks returns the default ticks, labeled with thousands separators like the tables.
func groupedTicks(low, high float64) []plot.Tick {
	ticks := plot.DefaultTicks{}.Ticks(low, high)
	for i := range ticks {
		if ticks[i].Label != "" {
			ticks[i].Label = label(ticks[i].Value)
		}
	}
	return ticks
}

// label formats v with commas as thousands separators.
func label(v float64) string {
	text := strconv.FormatFloat(v, 'f', -1, 64)
	end := len(text)
	if point := strings.IndexByte(text, '.'); point >= 0 {
		end = point
	}
	for i := end - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

func render(p *plot.Plot, height vg.Length) ([]byte, error) {
	c := vgsvg.New(width, height)
	p.Draw(draw.New(c))
	var b bytes.Buffer
	if _, err := c.WriteTo(&b); err != nil {
		return nil, fmt.Errorf("write SVG: %w", err)
	}
	// Few machines have the plot library's font, so fall back to Arial, which has the same metrics.
	return bytes.ReplaceAll(b.Bytes(), []byte("Liberation Sans"), []byte("Liberation Sans,Arial,sans-serif")), nil
}

// colorOf returns the color of series i. The palette is safe for red-green color blindness.
func colorOf(i int) color.Color {
	colors := []color.RGBA{
		{0, 114, 178, 255},
		{86, 180, 233, 255},
		{51, 34, 136, 255},
		{230, 159, 0, 255},
		{0, 158, 115, 255},
		{204, 121, 167, 255},
		{213, 94, 0, 255},
		{120, 120, 120, 255},
		{240, 228, 66, 255},
		{0, 0, 0, 255},
		{190, 190, 190, 255},
	}
	return colors[i%len(colors)]
}
