package main

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"math"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/stats"
)

// csvName returns the file for the raw figures of a report, such as results.csv for RESULTS.md. It
// returns "" unless the report goes to a Markdown file.
func csvName(report string) string {
	name, ok := strings.CutSuffix(filepath.Base(report), ".md")
	if !ok {
		return ""
	}
	return filepath.Join(filepath.Dir(report), strings.ToLower(name)+".csv")
}

// encodeCSV returns a header, and one record per scenario, broker and round.
func encodeCSV(tables []*table) ([]byte, error) {
	header, _ := csvRecord(scenario{}, "", &outcome{})
	records := [][]string{header}
	for _, t := range tables {
		for _, s := range t.scenarios {
			for _, k := range t.kinds {
				for _, o := range t.outcomes[s.name][k.Name] {
					_, record := csvRecord(s, k.Name, o)
					records = append(records, record)
				}
			}
		}
	}
	var b bytes.Buffer
	err := csv.NewWriter(&b).WriteAll(records)
	return b.Bytes(), err
}

// csvRecord returns the column names, and the fields for one outcome.
func csvRecord(s scenario, broker string, o *outcome) (names, fields []string) {
	add := func(name string, v any) {
		if f, ok := v.(float64); ok {
			v = strconv.FormatFloat(math.Round(f*1000)/1000, 'f', -1, 64)
		}
		names, fields = append(names, name), append(fields, fmt.Sprint(v))
	}
	addPercentiles := func(name string, h func(*outcome) *stats.Histogram) {
		for _, p := range []float64{50, 90, 99, 99.9} {
			var v any = ""
			if h(o).N() > 0 {
				v = quantile(h, p/100)(o)
			}
			add(fmt.Sprintf("%s_p%g_us", name, p), v)
		}
	}

	add("scenario", s.name)
	add("broker", broker)
	add("round", o.round)
	add("result", o.value)
	add("unit", s.unit.name)
	add("missed_rate", o.missedRate)

	add("cpu_us", o.perMsg)
	add("rocketmq_cpu_us", o.rocketmq)
	add("wakeups", o.wakeups)
	add("written_bytes", o.written)
	add("resident_bytes", o.memory)
	add("anonymous_bytes", o.anonymous)
	add("generator_cores", o.generator)
	add("other_cores", o.others)
	add("stolen_share", o.stolen)
	add("attempts", o.attempts)

	add("lost", o.faults.Lost)
	add("duplicated", o.faults.Duplicates)
	add("reordered", o.faults.Reordered)
	add("invalid", o.faults.Damaged)
	add("unanswered", o.faults.Unanswered)

	addPercentiles("delivery", latencyOf)
	addPercentiles("ack", ackOf)
	addPercentiles("send_delay", behindOf)
	return names, fields
}
