package cluster

import (
	"sync"
	"testing"
)

// Concurrent callers get the same value for an index, even while the table grows.
func TestTableHasOneValueForEachNumber(t *testing.T) {
	const numbers = 1000
	var table Table[int]
	if table.Find(0) != nil || table.Find(numbers) != nil {
		t.Error("an empty table has a value")
	}
	var found [8][numbers]*int
	var all sync.WaitGroup
	for i := range found {
		all.Go(func() {
			for n := range numbers {
				found[i][n] = table.Add(n, func() *int { return new(n) })
			}
		})
	}
	all.Wait()
	for n := range numbers {
		for i := range found {
			if v := table.Find(n); v == nil || v != found[i][n] || *v != n {
				t.Fatalf("index %d has several values", n)
			}
		}
	}
}
