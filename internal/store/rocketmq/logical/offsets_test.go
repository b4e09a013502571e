package logical

import "testing"

// After a truncation, new messages get logical offsets above all earlier ones, and the offsets of
// lost messages map to the next existing message.
func TestOffsets(t *testing.T) {
	var o Offsets
	truncate := func(truncatedAt int64) { list := o.withTruncation(truncatedAt); o.truncations.Store(&list) }
	const once, twice, thrice, all = 1 << epochShift, 2 << epochShift, 3 << epochShift, 4 << epochShift
	check := func(step string, logical, broker int64) {
		t.Helper()
		if got := o.Logical(broker); got != logical {
			t.Errorf("%s: broker offset %d is logical offset %d, want %d", step, broker, got, logical)
		}
		if got := o.Broker(logical); got != broker {
			t.Errorf("%s: logical offset %d is broker offset %d, want %d", step, logical, got, broker)
		}
	}
	gone := func(step string, logical, next int64) {
		t.Helper()
		if got := o.Broker(logical); got != next {
			t.Errorf("%s: lost logical offset %d maps to broker offset %d, want %d", step, logical, got, next)
		}
	}
	check("new", 7, 7)
	truncate(900)
	check("once", 899, 899)
	check("once", once+900, 900)
	check("once", once+950, 950)
	gone("once", 900, 900)
	gone("once", 999, 900)
	truncate(920) // This keeps 20 of the messages written after the first truncation.
	check("twice", 899, 899)
	check("twice", once+919, 919)
	check("twice", twice+920, 920)
	gone("twice", once+920, 920)
	gone("twice", 950, 900)
	truncate(850) // below the first truncation point
	check("thrice", 849, 849)
	check("thrice", thrice+850, 850)
	gone("thrice", 899, 850)
	gone("thrice", twice+999, 850)
	truncate(0) // every message is lost
	check("all", all, 0)
	gone("all", 5, 0)
	if n := o.Epoch(); n != 4 {
		t.Errorf("the epoch is %d, want 4", n)
	}
}

// forgetLocked keeps the truncations that apply to messages still in the queue.
func TestOffsetsForget(t *testing.T) {
	var o Offsets
	o.forgetLocked(10)
	for _, truncatedAt := range []int64{100, 150} {
		list := o.withTruncation(truncatedAt)
		o.truncations.Store(&list)
	}
	o.forgetLocked(120)
	if got, want := o.Logical(120), int64(1<<epochShift+120); got != want {
		t.Errorf("logical offset %d, want %d", got, want)
	}
	o.forgetLocked(1000)
	if got, want := o.Logical(1000), int64(2<<epochShift+1000); got != want {
		t.Errorf("logical offset %d, want %d", got, want)
	}
}
