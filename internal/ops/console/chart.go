package console

import (
	"encoding/json"
	"time"
)

// chart is the data that static/chart.js draws. A page with charts must set content.charts.
type chart struct {
	ID    string `json:"-"` // unique within the page, and the same after a refresh
	Title string `json:"-"` // for screen readers

	Times    []float64     `json:"times"` // Unix seconds, ascending
	Span     float64       `json:"span"`  // the time axis covers at least this many seconds
	Series   []chartSeries `json:"series"`
	Unit     string        `json:"unit"`     // follows each value, as in "B/s"
	FromZero bool          `json:"fromZero"` // the vertical axis includes 0
}

// chartSeries is one line of a chart.
type chartSeries struct {
	Label  string    `json:"label"`
	Values []float64 `json:"values"` // one finite value for each time
}

// render encodes the chart with the node's time zone, which the rest of the page also uses.
func (c *chart) render() node {
	zone, offset := time.Now().Zone()
	data, err := json.Marshal(struct {
		*chart
		Zone       string `json:"zone"`
		ZoneOffset int    `json:"zoneOffset"`
	}{c, zone, offset})
	if err != nil {
		return empty("The chart cannot be drawn: ", err.Error())
	}
	summary := c.Summary()
	return el("time-chart", attr("id", c.ID), attr("data-chart", string(data)), attr("role", "img"),
		attr("aria-label", c.Title+". "+summary),
		el("noscript", summary, " Drawing the chart requires JavaScript."))
}
