package topictree

import (
	"fmt"
	"testing"
)

func TestResize(t *testing.T) {
	tree, published := newTree(MinBytes), int64(0)
	for _, divisor := range []int64{1, 4, 1} {
		check := func() Stats {
			s := tree.Stats()
			if s.Bytes > MinBytes/divisor || s.Topics+s.Evicted != published {
				t.Fatalf("1/%d of the limit, %d topics: %+v", divisor, published, s)
			}
			page, _, _ := tree.Search("", "", 200)
			for _, one := range page {
				if tree.Get(one.Name) == nil {
					t.Fatalf("%q is missing from the index", one.Name)
				}
			}
			return s
		}
		tree.Resize(func(limit int64) int64 { return limit / divisor })
		check()
		for range MinBytes / 100 {
			published++
			publish(tree, fmt.Sprint("reply/", published))
		}
		if s := check(); s.Bytes < MinBytes/divisor/2 {
			t.Errorf("1/%d of the limit: the tree has grown to only %d bytes", divisor, s.Bytes)
		}
	}
}
