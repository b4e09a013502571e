package console

import (
	"encoding/json"
	"time"
)

// chart is the data for the template "chart", which static/chart.js draws. A page with charts must
// also include the template "chart-scripts" in its "head".
type chart struct {
	ID    string `json:"-"` // unique within the page, and the same after a refresh
	Title string `json:"-"` // for screen readers

	Times    []float64     `json:"times"` // Unix seconds, ascending
	Series   []chartSeries `json:"series"`
	Unit     string        `json:"unit"`     // follows each value, as in "B/s"
	FromZero bool          `json:"fromZero"` // the vertical axis includes 0
}

// chartSeries is one line of a chart.
type chartSeries struct {
	Label  string    `json:"label"`
	Values []float64 `json:"values"` // one finite value for each time
}

// JSON encodes the chart together with the node's time zone, which the rest of the page also uses.
func (c *chart) JSON() (string, error) {
	zone, offset := time.Now().Zone()
	b, err := json.Marshal(struct {
		*chart
		Zone       string `json:"zone"`
		ZoneOffset int    `json:"zoneOffset"`
	}{c, zone, offset})
	return string(b), err
}
