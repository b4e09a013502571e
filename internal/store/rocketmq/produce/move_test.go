package produce

import (
	"testing"
	"time"
)

// A message that was accepted in the same clock tick as a switch of queues may precede the switch,
// so its successors have to wait for it.
func TestHoldsMessageFromTheTickOfTheSwitch(t *testing.T) {
	switched := time.Now()
	for offset, want := range map[time.Duration]bool{-1: true, 0: true, 1: false} {
		e := Item{Topic: "t/a", Origin: 1, Accepted: switched.Add(offset)}
		o := &Outbox{inFlight: &batch{items: []Item{e}, oldest: e.Accepted}}
		if got := o.holds(e.stream(), switched); got != want {
			t.Errorf("accepted %v after the switch: holds returned %t", offset, got)
		}
	}
}
