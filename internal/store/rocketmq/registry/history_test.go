package registry

import (
	"slices"
	"testing"
)

// All nodes must arrive at the same moves, in whatever order they read the notes.
func TestHistoriesConverge(t *testing.T) {
	first, rival, next := Move{To: "c", Time: 1, Key: "A"}, Move{To: "d", Time: 2, Key: "B"}, Move{To: "a", Time: 3, Key: "C"}
	complete := func(m Move) Move {
		m.Complete = true
		return m
	}
	for name, c := range map[string]struct{ a, b, want []Move }{
		"both add something":      {[]Move{first, next}, []Move{complete(first)}, []Move{complete(first), next}},
		"the earlier seal wins":   {[]Move{first}, []Move{rival, next}, []Move{first}},
		"a complete move wins":    {[]Move{first}, []Move{complete(rival)}, []Move{complete(rival)}},
		"a move without a seal":   {[]Move{first}, []Move{first, {To: "a"}}, []Move{first}},
		"more moves than allowed": {nil, slices.Repeat([]Move{first}, MaxMoves+1), nil},
	} {
		a, b := history{map[uint16][]Move{3: c.a}, map[string]int{"b": 1}}, history{map[uint16][]Move{3: c.b}, map[string]int{"b": 2}}
		if got := a.merge(b); !got.equal(b.merge(a)) || !slices.Equal(got.Moves[3], c.want) || got.Retired["b"] != 2 {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func FuzzLayout(f *testing.F) {
	f.Add([]byte(`{"topic":"t","queues":["b/0"],"moves":{"0":[{"to":"c","offset":9,"time":1,"key":"K"}]},"retired":{"b":1}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		// A note that keeps changing the history would be rewritten forever.
		if l := parseLayout(body); l != nil {
			if once := new(history).merge(l.history); !once.equal(once.merge(l.history)) {
				t.Errorf("merging %+v twice changes it", l.history)
			}
		}
	})
}
