package drop

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

func TestDropFeedsCounterTraceAndHistory(t *testing.T) {
	for why := range Reasons {
		var traced int64
		l := &Ledger{Trace: func(string, store.Record, Reason) { traced++ }}
		allocs := testing.AllocsPerRun(9, func() { l.Drop("c", &store.Record{Topic: "t"}, why) })
		last, _, found := l.Last("c", "t")
		_, _, other := l.Last("t", "c")
		if allocs != 0 || traced != 10 || l.Count(why) != 10 || other || (why != Denied && (!found || last != why)) {
			t.Errorf("%v: %v allocations, %d traced, %d counted, last %v", why, allocs, traced, l.Count(why), last)
		}
		if why.String() == "" || why.Remedy() == "" {
			t.Errorf("reason %d is not described", why)
		}
	}
}
