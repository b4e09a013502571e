package fair

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestAllowance(t *testing.T) {
	const size, bytes = 1_000_000, 200
	for name, c := range map[string]struct {
		claim    func(i int) Claim
		from, to int   // the range of claims that are granted
		other    Claim // is still granted afterwards
	}{
		"publishes":  {func(int) Claim { return Claim{"a", "t", 1, bytes} }, 70, 80, Claim{"a", "t", 2, bytes}},
		"reconnects": {func(i int) Claim { return Claim{"a", "t", uint64(i), bytes} }, 990, 1010, Claim{"a", "u", 1 << 40, bytes}},
		"fleet": {
			func(i int) Claim { return Claim{"a", fmt.Sprint(i), uint64(i), bytes} }, 3990, 4010, Claim{"b", "0", 1 << 40, bytes},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var a Allowance
				n := 0
				for a.Take(c.claim(n), size, size) {
					n++
				}
				if n < c.from || n > c.to || !a.Take(c.other, size, size) {
					t.Errorf("%d claims were granted, or no other one", n)
				}
				time.Sleep(time.Hour)
				if a.Take(c.claim(n), size, bytes-1) || !a.Take(c.claim(n), size, size) {
					t.Error("a claim was granted without room, or nothing was forgiven")
				}
			})
		})
	}
}
