package admin

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// ByBacklog is the order that puts the clients with the largest backlog first.
const ByBacklog = "backlog"

const (
	maxRankedBacklogs = 10_000
	rankingTime       = 5 * time.Second // limits the scan of the log
	// rankingLifetime is how long later pages are served from the ranking of the first one.
	rankingLifetime = time.Minute
)

// BacklogSize is the amount of data that the store keeps for a client.
type BacklogSize struct {
	Messages int64 `json:"messages" doc:"The pending QoS 1 and 2 messages. For a connected client, this includes those that it has acknowledged in the last few seconds."`
	Bytes    int64 `json:"bytes" doc:"Their size in the log. Messages that are pending for several clients are stored only once."`
}

// backlogRanking holds the largest backlogs of sessions.
type backlogRanking struct {
	largest  []store.Backlog // in order
	byClient map[string]BacklogSize
	complete bool // all other clients have no backlog
	notes    []string
	at       time.Time
	took     time.Duration
}

// rankBacklogsLocked returns the ranking for a page, or nil if the store cannot provide one. It
// reuses a recent ranking that was expensive, so that repeated requests cannot keep the disk busy.
func (a *Admin) rankBacklogsLocked(firstPage bool) (*backlogRanking, error) {
	if a.opts.Backlogs == nil {
		return nil, nil
	}
	if r := a.listings.backlogs; r != nil && ((!firstPage && time.Since(r.at) < rankingLifetime) ||
		(r.took > searchTime && time.Since(r.at) < 10*r.took)) {
		return r, nil
	}
	began := time.Now()
	all, complete, err := a.opts.Backlogs(maxRankedBacklogs, began.Add(rankingTime))
	if err != nil {
		return nil, storeError(err)
	}
	r := &backlogRanking{byClient: map[string]BacklogSize{}, at: time.Now(), took: time.Since(began)}
	r.complete = complete && len(all) < maxRankedBacklogs
	if !complete {
		r.notes = append(r.notes, "The log could not be read in time, so only the oldest part of each backlog is counted.")
	} else if !r.complete {
		r.notes = append(r.notes, fmt.Sprintf("Only the %d largest backlogs are shown.", maxRankedBacklogs))
	}
	for i, b := range all {
		switch {
		case !b.IsGroup:
			r.largest, r.byClient[b.Recipient] = append(r.largest, b), BacklogSize{b.Messages, b.Bytes}
		case i < 3:
			r.notes = append(r.notes, fmt.Sprintf("The group %q has one of the largest backlogs: %s with %d bytes.",
				truncate(b.Recipient), plural(b.Messages, "message"), b.Bytes))
		}
	}
	a.listings.backlogs = r
	return r, nil
}

// rank returns the rank of a client. r may be nil.
func (r *backlogRanking) rank(client string) int64 {
	if r == nil {
		return unranked
	}
	return cmp.Or(-r.byClient[client].Bytes, unranked)
}

// sizeOf returns the backlog of a client, or nil if it is not known. r may be nil.
func (r *backlogRanking) sizeOf(client string) *BacklogSize {
	if r == nil {
		return nil
	}
	if size, found := r.byClient[client]; found || r.complete {
		return &size
	}
	return nil
}

// addHolders adds the first matching clients that have a backlog and are not connected.
func (l *clientListing) addHolders() error {
	if l.backlogs == nil || !l.needsStore() {
		return nil
	}
	for _, b := range l.backlogs.largest {
		key := clientKey{-b.Bytes, b.Recipient}
		if l.connected[key.id] || !l.wants(key) || !strings.HasPrefix(key.id, l.prefix) || !strings.Contains(key.id, l.substring) {
			continue
		}
		found, _, err := l.a.opts.Store.Clients(&store.ClientQuery{Prefix: key.id, Limit: 1, WithFilters: l.Subscription != ""})
		if err != nil {
			return storeError(err)
		}
		if len(found) == 0 || found[0].Client != key.id {
			continue
		}
		if e := l.a.storedEntry(&found[0]); l.matchesStored(&e, &found[0]) {
			l.insert(clientRow{key: key, entry: e})
		}
	}
	return nil
}
