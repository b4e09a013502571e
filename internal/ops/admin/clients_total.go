package admin

import (
	"sync"
	"time"
)

// Accuracy says how a total relates to the true number.
type Accuracy string

// The accuracies of a total.
const (
	Exact    Accuracy = "exact"
	Estimate Accuracy = "estimate"
	Minimum  Accuracy = "minimum"
)

const (
	countTime = time.Second // limits the scan that counts stored clients
	// A count of more than this many stored clients is reused for countReuse, so that turning pages
	// does not repeat the scan.
	cheapCount    = 5000
	countReuse    = 15 * time.Second
	maxKeptCounts = 16 // beyond this, all counts are forgotten
)

// clientListings is the state that all calls to Cluster.Clients share.
type clientListings struct {
	// mu allows one listing at a time, so that frequent requests cannot slow down clients.
	mu     sync.Mutex
	recent map[ClientFilter]clientCount // the results of recent expensive counts
	// backlogs is the last ranking by backlog, which later pages use too. It may be nil.
	backlogs *backlogRanking

	// searchMu allows one search for other nodes at a time. It is separate from mu so that they do
	// not wait for a scan of the store.
	searchMu sync.Mutex
}

type clientCount struct {
	total    int
	accuracy Accuracy
	at       time.Time
}

// countClientsLocked returns the number of clients that match. online is how many of them are
// connected to this node.
func (l *clientListing) countClientsLocked(online int) (int, Accuracy, error) {
	if !l.needsStore() {
		return online, Exact, nil
	}
	counts := &l.a.listings
	if old, ok := counts.recent[l.ClientFilter]; ok && time.Since(old.at) < countReuse {
		return old.total, old.accuracy, nil
	}
	c := clientCount{total: online, accuracy: Estimate}
	l.examined = 0
	next, err := l.scanStored("", MaxPageSize, countTime, func(*ClientEntry) bool { c.total++; return true })
	switch {
	case err != nil:
		return 0, "", err
	case next == "" && l.examined <= cheapCount:
		return c.total, Exact, nil
	case next != "" && l.maxTime > 0: // a caller with more time should not get this count
		return c.total, Minimum, nil
	case next != "":
		c.accuracy = Minimum
	}
	if counts.recent == nil || len(counts.recent) >= maxKeptCounts {
		counts.recent = map[ClientFilter]clientCount{}
	}
	c.at = time.Now()
	counts.recent[l.ClientFilter] = c
	if next == "" {
		return c.total, Exact, nil
	}
	return c.total, Minimum, nil
}
