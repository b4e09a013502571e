package tools

import (
	"fmt"
	"strconv"
	"time"
)

// timeLayouts maps the conversions of strftime in the C locale to Go's layouts.
var timeLayouts = map[byte]string{
	'a': "Mon", 'A': "Monday", 'b': "Jan", 'h': "Jan", 'B': "January", 'c': time.ANSIC, 'd': "02", 'D': "01/02/06", 'x': "01/02/06",
	'e': "_2", 'F': time.DateOnly, 'H': "15", 'I': "03", 'j': "002", 'm': "01", 'M': "04", 'n': "\n", 'p': "PM", 'P': "pm",
	'r': "03:04:05 PM", 'R': "15:04", 'S': "05", 't': "\t", 'T': time.TimeOnly, 'X': time.TimeOnly, 'y': "06", 'Y': "2006",
	'z': "-0700", 'Z': "MST", '%': "%",
}

// strftime expands one conversion of the C function, or N for nanoseconds. Like the C function, it
// returns an unknown conversion unchanged.
func strftime(verb byte, t time.Time) (text string, known bool) {
	if layout, ok := timeLayouts[verb]; ok {
		return t.Format(layout), true
	}
	isoYear, isoWeek := t.ISOWeek()
	sinceSunday := int(t.Weekday())
	sinceMonday := (sinceSunday + 6) % 7
	format, n := "%02d", 0
	switch verb {
	case 's':
		return strconv.FormatInt(t.Unix(), 10), true
	case 'N':
		format, n = "%09d", t.Nanosecond()
	case 'C':
		n = t.Year() / 100
	case 'G':
		n = isoYear
	case 'g':
		n = isoYear % 100
	case 'V':
		n = isoWeek
	case 'U':
		n = (t.YearDay() + 6 - sinceSunday) / 7
	case 'W':
		n = (t.YearDay() + 6 - sinceMonday) / 7
	case 'u':
		format, n = "%d", sinceMonday+1
	case 'w':
		format, n = "%d", sinceSunday
	case 'k':
		format, n = "%2d", t.Hour()
	case 'l':
		format, n = "%2d", (t.Hour()+11)%12+1
	default:
		return string([]byte{'%', verb}), false
	}
	return fmt.Sprintf(format, n), true
}
