package cluster

import (
	"fmt"
	"strconv"
	"time"
)

// DefaultRetention is the default value of a broker's fileReservedTime.
const DefaultRetention = 72 * time.Hour

// RetentionOf returns the fileReservedTime from a broker's settings, which may be nil. If the
// setting is missing, it returns DefaultRetention.
func RetentionOf(conf map[string]string) time.Duration {
	if hours, err := strconv.Atoi(conf["fileReservedTime"]); err == nil && hours >= 0 {
		// With 0, messages last only until their file of the commit log is full.
		return max(time.Duration(hours)*time.Hour, time.Minute)
	}
	return DefaultRetention
}

// examineRetention returns a finding if a broker keeps messages for less time than with either of
// RocketMQ's own configurations. That also shortens the time in which an operator can react.
func examineRetention(name string, conf map[string]string) []Finding {
	const sampleRetention = 48 * time.Hour
	retention := RetentionOf(conf)
	if retention >= sampleRetention {
		return nil
	}
	return []Finding{{
		Key: "retention " + name, Level: LevelWarning,
		Text: fmt.Sprintf("broker %s has fileReservedTime=%.0f: groups, bridges and webhooks lose messages that wait for longer, "+
			"and so do devices while no node is running", name, retention.Hours()),
		Hint: "raise it to RocketMQ's default of 72 hours",
	}}
}
