package ban

import (
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
)

// The header of the journal is a lifted ban of a client ID that MQTT forbids [MQTT-1.5.4-2].
// Version 0.5 keeps that entry without the seal, so it never leaves an empty file, which would
// count as damage.
const (
	beforeSeal = `{"seal":"`
	afterSeal  = `","kind":"client","value":"\u0000","version":1,"lifted":true}`
)

// Format returns the format of the journal.
func Format() replica.Format {
	return replica.Format{
		IsEntry: func(line []byte) bool {
			_, ok := parse(line)
			return ok
		},
		Header:  func(_, seal string) string { return beforeSeal + seal + afterSeal },
		CutSeal: cutSeal,
	}
}

// cutSeal recognizes a header by either end, so that a damaged one does not pass for a ban.
func cutSeal(line string) (seal string, isHeader bool) {
	seal, begins := strings.CutPrefix(line, beforeSeal)
	seal, ends := strings.CutSuffix(seal, afterSeal)
	return seal, begins || ends
}
