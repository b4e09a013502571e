//go:build long

package console_test

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/chromedp/chromedp"
)

// timeLabel is a label that a chart has drawn on its time axis.
type timeLabel struct {
	Text    string
	Clipped bool
}

// drawTimeLabels draws a chart again and returns its labels, which exist only as pixels. If times
// is not the JavaScript value null, it replaces the times of the chart.
func (br *browser) drawTimeLabels(id, times string) []timeLabel {
	br.t.Helper()
	br.waitUntil(fmt.Sprintf(`!!document.querySelector("#%s canvas")`, id))
	get(br, chromedp.Evaluate[bool](fmt.Sprintf(`((chart, times) => {
		paused = true;
		const canvas = chart.querySelector("canvas"), context = canvas.getContext("2d"), data = JSON.parse(chart.dataset.chart);
		window.labels = new Map();
		context.fillText = (text, x, y) => {
			const half = context.measureText(text).width / 2;
			if (context.textAlign === "center") labels.set(x, {text, clipped: x < half || x + half > canvas.width});
			CanvasRenderingContext2D.prototype.fillText.call(context, text, x, y);
		};
		if (times) {
			data.times = times;
			data.series.forEach((series) => (series.values = times.map((_, i) => i)));
		}
		chart.dataset.chart = JSON.stringify(data);
		return true;
	})(document.getElementById(%q), %s)`, id, times)))
	br.waitUntil(`labels.size > 0`)
	return get(br, chromedp.Evaluate[[]timeLabel](`[...labels.values()]`))
}

// Two points that are close together give a readable time axis, on the overview and for a topic.
func TestChartsWithLittleHistory(t *testing.T) {
	br := startBrowser(t, nil)
	check := func(name string, labels []timeLabel, format string) {
		t.Helper()
		br.screenshot(name)
		for _, label := range labels {
			if label.Clipped || !regexp.MustCompile(format).MatchString(label.Text) {
				t.Errorf("%s: the time axis has the label %+v", name, label)
			}
		}
	}

	br.open("/")
	check("traffic", br.drawTimeLabels("chart-received", "null"), `^\d\d:\d\d$`)
	br.open("/?charts=resources")
	check("resources", br.drawTimeLabels("chart-receivedBytes", "null"), `^\d\d:\d\d$`)

	c := br.client("sensor")
	c.Publish("level", "1", 1)
	c.Publish("level", "2", 1)
	br.open("/topics")
	br.click("level")
	// These times put a label at each end of the axis.
	check("topic", br.drawTimeLabels("field-chart", "[1800000000, 1800000001]"), `^\d\d:\d\d:\d\d\.\d\d\d$`)
	br.checkNoViolations()
}
