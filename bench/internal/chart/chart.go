// Package chart draws figures as SVG.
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
	width    = 760 // points
	barWidth = 9
	groupGap = 22
	margins  = 70 // title, legend and names of the value axis, beside bars that lie
	lineHigh = 300
	textGap  = 8

	withLegend = 1.3 // length of the value axis, in longest bars: the legend stands behind them
)

// Chart is what all of them have.
type Chart struct {
	Title string
	Value string // name of the axis with the values
}

// Series is the figures of one broker.
type Series struct {
	Name   string
	Color  int       // which of the colors: a broker has the same in all charts
	Values []float64 // by group; 0: there is none
}

// Bars is a group of lying bars for each name, with one bar for each series.
type Bars struct {
	Chart
	Groups []string
	Series []Series
}

// SVG draws the bars, the first group at the top.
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
	p.X.Label.Text, p.X.Min, p.X.Tick.Marker = b.Value, 0, plot.TickerFunc(whole)
	p.X.Max *= withLegend
	p.Y.Padding, p.Title.Padding = 3*textGap, textGap // a browser without the font draws names wider
	p.Legend.XOffs, p.Legend.Padding = -textGap, 1
	return draws(p, margins+vg.Length(len(b.Groups)*(len(b.Series)*barWidth+groupGap)))
}

// Point is one measurement.
type Point struct{ At, Value float64 }

// Line is the points of one series, in order.
type Line struct {
	Name   string
	Points []Point
}

// Curve is how values grow, with tens at the same distance on the axis below.
type Curve struct {
	Chart
	Below string // name of the axis below
	Lines []Line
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
	p.X.Scale, p.X.Tick.Marker = plot.LogScale{}, plot.TickerFunc(tens)
	p.X.Label.Text, p.Y.Label.Text, p.Y.Min, p.Y.Tick.Marker = c.Below, c.Value, 0, plot.TickerFunc(whole)
	return draws(p, lineHigh)
}

func (c *Chart) plot() *plot.Plot {
	p := plot.New()
	p.Title.Text = c.Title
	for _, f := range []*font.Font{
		&p.Title.TextStyle.Font, &p.Legend.TextStyle.Font, &p.X.Label.TextStyle.Font, &p.Y.Label.TextStyle.Font, &p.X.Tick.Label.Font, &p.Y.Tick.Label.Font,
	} {
		f.Variant = "Sans"
	}
	p.Add(plotter.NewGrid())
	return p
}

// tens marks the powers of ten.
func tens(least, most float64) (ticks []plot.Tick) {
	for v := 1.0; v <= most; v *= 10 {
		if v >= least {
			ticks = append(ticks, plot.Tick{Value: v, Label: label(v)})
		}
	}
	return ticks
}

// whole has the default's marks, with labels as the tables write numbers.
func whole(least, most float64) []plot.Tick {
	ticks := plot.DefaultTicks{}.Ticks(least, most)
	for i := range ticks {
		if ticks[i].Label != "" {
			ticks[i].Label = label(ticks[i].Value)
		}
	}
	return ticks
}

// label writes a number with a comma between thousands.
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

func draws(p *plot.Plot, height vg.Length) ([]byte, error) {
	c := vgsvg.New(width, height)
	p.Draw(draw.New(c))
	var b bytes.Buffer
	if _, err := c.WriteTo(&b); err != nil {
		return nil, fmt.Errorf("write the drawing: %w", err)
	}
	// Few machines have the library's font. Arial has the same widths.
	return bytes.ReplaceAll(b.Bytes(), []byte("Liberation Sans"), []byte("Liberation Sans,Arial,sans-serif")), nil
}

// colorOf is the color of a series. They are told apart by those who see no red or green, too.
func colorOf(i int) color.Color {
	colors := []color.RGBA{
		{0, 114, 178, 255},
		{86, 180, 233, 255},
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
