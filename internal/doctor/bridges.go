package doctor

import (
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// examineBridges reports the state and lag of each bridge, from the running node's metrics.
func examineBridges(cfg *config.Config, values map[string]float64) (found []Finding) {
	if values == nil {
		return nil
	}
	for _, spec := range cfg.Consumers() {
		b := spec.Describe()
		series := func(name string) string { return fmt.Sprintf("rocketmqtt_bridge_%s{bridge=%q}", name, b.Name) }
		lag, known := values[series("lag_records")]
		f, state := Finding{}, "connected"
		switch {
		case !known:
			found = append(found, Finding{
				Level: Doubtful, Text: "bridge " + b.Name + ": unknown to the running node",
				Hint: "send SIGHUP to apply the configuration",
			})
			continue
		case values[series("down")] == 1:
			f.Level, state, f.Hint = Broken, "down", "GET /api/v1/bridges and the log give the cause"
		case values[series("lagging")] == 1:
			f.Level, state = Doubtful, "connected but lagging"
		case values[series("connected")] == 0:
			state = "idle, connecting, or running on another node"
		}
		f.Text = fmt.Sprintf("bridge %s: %s, lag %.0f", b.Name, state, lag)
		found = append(found, f)
	}
	return found
}
