package users

import (
	"context"
	"slices"
	"sync"
)

// turns orders the calls of one node that must not overlap. Adding a user and ending its old
// passwords depend on the user's entry, and would undo a concurrent change of it. They therefore
// take an exclusive turn for their names. Other changes of passwords share theirs, and deletions
// need none. The calls in progress, which the API limits, bound its size.
type turns struct {
	mu      sync.Mutex
	pending []*turn // in the order of arrival
}

type turn struct {
	names     []string // sorted
	exclusive bool
	done      chan struct{}
}

// await waits for the earlier calls that conflict with this one. Unless it fails, the caller must
// call release. It sorts and keeps names.
func (ts *turns) await(ctx context.Context, names []string, exclusive bool) (release func(), err error) {
	slices.Sort(names)
	own := &turn{names, exclusive, make(chan struct{})}
	ts.mu.Lock()
	earlier := slices.Clone(ts.pending)
	ts.pending = append(ts.pending, own)
	ts.mu.Unlock()

	release = func() {
		ts.mu.Lock()
		defer ts.mu.Unlock()
		ts.pending = slices.DeleteFunc(ts.pending, func(t *turn) bool { return t == own })
		close(own.done)
	}
	for _, t := range earlier {
		if !own.conflictsWith(t) {
			continue
		}
		select {
		case <-t.done:
		case <-ctx.Done():
			release()
			return nil, ctx.Err()
		}
	}
	return release, nil
}

func (t *turn) conflictsWith(other *turn) bool {
	// Searching the longer list keeps a single change from walking through a whole import.
	few, many := t.names, other.names
	if len(few) > len(many) {
		few, many = many, few
	}
	return (t.exclusive || other.exclusive) && slices.ContainsFunc(few, func(name string) bool {
		_, found := slices.BinarySearch(many, name)
		return found
	})
}
