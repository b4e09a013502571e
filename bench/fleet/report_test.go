package main

import (
	"testing"
	"time"
)

// A broker without a result for a case leaves its cell empty instead of shifting the others.
func TestBrokersStandSideBySide(t *testing.T) {
	got := renderTable(&scenario{targets: allTargets, columns: []string{colCPU}}, []row{
		{target: mosquitto, what: "few", count: 10, usage: usage{cpu: time.Millisecond}},
		{target: mosquitto, what: "many", note: "failed"},
		{target: onRocketMQ, what: "many", count: 500, usage: usage{cpu: time.Second}},
	})
	want := `| case | CPU µs, mosquitto | CPU µs, rocketmq | notes |
| --- | --: | --: | --- |
| few | 100 |  |  |
| many |  | 2,000 | mosquitto: failed. |
`
	if got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
}
