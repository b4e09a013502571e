package console_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
)

// The charts cover the time that their heading names, also on a node that has just started.
func TestChartsSpanTheirHeading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, false)
		for range 3 * time.Minute / admin.RecordInterval {
			b.node.History().Record(metrics.Sources{}.Snapshot(), time.Now())
			time.Sleep(admin.RecordInterval)
		}
		b.expect("/?charts=resources", "Last hour", `"span":3600,`)
		b.expect("/?charts=resources&span=day", "Last day", `"span":86400,`)
	})
}
