package remoting

import (
	"fmt"
	"testing"
)

// Brokers encode their offsets with numeric keys, which is not valid JSON, and the names are chosen
// by clients.
func TestGroupsOfOffsets(t *testing.T) {
	const body = `{"dataVersion":{"counter":2},"lmqOffsetTable":{"%LMQ%t1%a%@%LMQ%c1":3,"%LMQ%t1%b%@%LMQ%c1":1,"%LMQ%a@%LMQ%b@%LMQ%c\"2":0},` +
		`"offsetTable":{"t1@orders":{0:12,1:7},"t1@%LMQ%c3":{0:1}}}`
	for text, want := range map[string]string{
		body:          "[`%LMQ%c1` `%LMQ%c\\\"2` `%LMQ%c3`]",
		"":            "[]",
		`{"a@%LMQ%c`:  "[`%LMQ%c`]",
		`{"a@%LMQ%c\`: "[`%LMQ%c\\`]",
	} {
		if got := fmt.Sprintf("%#q", groupsOf([]byte(text), "%LMQ%")); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}
