package logical

import (
	"encoding/json"
	"testing"
)

// Nodes of other versions read these records, so the JSON field names must never change.
func TestStoredJSONIsStable(t *testing.T) {
	once := []truncation{{Logical: 1 << epochShift, Broker: 5}}
	for want, v := range map[string]any{
		`{"Offset":7,"Time":8,"Key":"k","Bends":[{"Logical":17592186044416,"Broker":5}],"Spread":true}`: Checkpoint{
			Offset: 7, Time: 8, Key: "k", Truncations: once, Spread: true,
		},
		`{"queue":3,"name":"t/b/0","bends":[{"Logical":17592186044416,"Broker":5}]}`: truncationNote{
			Queue: 3, Name: "t/b/0", Truncations: once,
		},
	} {
		if got, err := json.Marshal(v); err != nil || string(got) != want {
			t.Errorf("got %s, %v\nwant %s", got, err, want)
		}
	}
}
