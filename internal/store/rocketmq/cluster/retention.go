package cluster

import (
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
