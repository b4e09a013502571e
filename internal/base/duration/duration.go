// Package duration parses the durations that users type outside the configuration.
package duration

import (
	"regexp"
	"strconv"
	"strings"
	"time"
)

var term = regexp.MustCompile(`^([0-9]*\.?[0-9]+) *([A-Za-z]+) *`)

// units lists each unit with the names that the configuration accepts.
var units = map[time.Duration]string{
	24 * time.Hour: " d day days ", time.Hour: " h hr hour hours ", time.Minute: " m min mins minute minutes ",
	time.Second: " s sec secs second seconds ", time.Millisecond: " ms msec millis millisecond milliseconds ",
}

// Parse accepts the durations of the configuration, such as 3d or 2 hours, Go durations such as
// 1h30m or 1.5s, and combinations such as 1d12h. ok is false for other text, and for a duration
// that is negative or too long.
func Parse(text string) (d time.Duration, ok bool) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, d >= 0
	}
	sum := 0.0
	for first := true; first || text != ""; first = false {
		parts := term.FindStringSubmatch(text)
		if parts == nil {
			return 0, false
		}
		n, err := strconv.ParseFloat(parts[1], 64)
		unit := unitNamed(parts[2])
		if err != nil || unit == 0 {
			return 0, false
		}
		sum, text = sum+n*float64(unit), text[len(parts[0]):]
	}
	return time.Duration(sum), sum < 1<<63
}

func unitNamed(name string) time.Duration {
	for unit, names := range units {
		if strings.Contains(names, " "+strings.ToLower(name)+" ") {
			return unit
		}
	}
	return 0
}
