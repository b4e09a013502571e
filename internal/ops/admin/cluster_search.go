package admin

import (
	"context"
	"sync"
	"time"
)

// A search rarely finds anything, and involves every node. These limits are ample for people, and
// leave a script that polls thousands of offline clients to the session log.
const (
	locateInterval = 500 * time.Millisecond // on average
	locateBurst    = 10
	locateTimeout  = 500 * time.Millisecond
	locatePause    = 10 * locateTimeout // after a timeout
)

// connectionSearch asks all nodes for a connection that the session log does not show yet. The zero
// value is ready for use.
type connectionSearch struct {
	mu       sync.Mutex
	nextAt   time.Time     // no search begins earlier
	lastGaps *NodeCoverage // of the last search; nil if all nodes answered
}

// find returns the node that has a client's connection. If it finds none, gaps names the nodes that
// did not answer. Beyond its limits, it finds none, and repeats the gaps of the last search.
func (s *connectionSearch) find(ctx context.Context, c *Cluster, id string) (node *member, gaps *NodeCoverage) {
	if admitted, lastGaps := s.admit(); !admitted {
		return nil, lastGaps
	}

	began := time.Now()
	// A caller that gives up must not make the nodes look silent to later callers.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), locateTimeout)
	defer cancel()
	nodes := c.members()
	answers, gaps := cover(len(nodes), opLocateClient.ask(ctx, c, nodes, clientRequest{id}))
	if gaps.Complete {
		gaps = nil
	} else {
		gaps.addGap("A recent connection there may not be in the session log yet.")
	}
	s.finish(gaps, time.Since(began) >= locateTimeout)

	for _, connected := range answers {
		if connected.value {
			return &connected.node, nil
		}
	}
	return nil, gaps
}

func (s *connectionSearch) admit() (admitted bool, lastGaps *NodeCoverage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if now.Before(s.nextAt) {
		return false, s.lastGaps
	}

	saved := min(now.Sub(s.nextAt), (locateBurst-1)*locateInterval)
	s.nextAt = now.Add(locateInterval - saved)
	return true, nil
}

func (s *connectionSearch) finish(gaps *NodeCoverage, timedOut bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastGaps = gaps
	if timedOut {
		s.nextAt = time.Now().Add(locatePause)
	}
}
