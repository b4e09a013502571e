package logical

import (
	"fmt"
	"testing"
)

// An unmarked message is a duplicate only if it is stored after its resend. At an earlier offset it
// is the original.
func TestResentKeys(t *testing.T) {
	var r resends
	key := []byte("k")
	r.addKey(0, key, 10)
	r.addKey(0, key, 20)
	if !r.hasBefore(0, key, 11) || r.hasBefore(0, key, 9) || r.hasBefore(0, []byte("other"), 11) {
		t.Error("the key must match only at offsets after the resend")
	}
	for i := range maxResentKeys {
		r.addKey(0, fmt.Append(nil, i), 30)
	}
	if !r.hasBefore(0, key, 11) {
		t.Error("the key was evicted too early")
	}
	r.addRange(0, readRange{0, 40, 1000})
	for i := range maxResentKeys {
		r.addKey(0, fmt.Append(nil, "later", i), 30)
	}
	if r.hasBefore(0, key, 11) || len(r.read) > 0 {
		t.Error("the key was never evicted, or its range is still marked as read")
	}
	r.addKey(0, key, 50)
	if r.hasBefore(1, key, 51) {
		t.Error("the key survived a truncation")
	}
}

func TestReadRangesJoin(t *testing.T) {
	var r resends
	r.addRange(0, readRange{10, 20, 1000})
	r.addRange(0, readRange{40, 50, 4000})
	if got, want := r.addRange(0, readRange{30, 40, 3000}), (readRange{30, 50, 3000}); got != want {
		t.Errorf("before the gap is closed: %v, want %v", got, want)
	}
	if got, want := r.addRange(0, readRange{20, 30, 2000}), (readRange{10, 50, 1000}); got != want || len(r.read) != 1 {
		t.Errorf("after the gap is closed: %v in %d ranges, want %v", got, len(r.read), want)
	}
}
