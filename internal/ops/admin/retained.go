package admin

import (
	"encoding/base64"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// RetainedPage is one page of retained messages.
type RetainedPage struct {
	Messages []Seen `json:"messages"`
	Next     string `json:"next,omitempty" doc:"Pass this as after to get the next page. Absent on the last page."`
}

// retainedBytes is the size of each read from the store while a page is filled.
const retainedBytes = 256 << 10

// Retained returns a page of the retained messages whose topics match filter.
func (a *Admin) Retained(filter, after string, limit int) (*RetainedPage, error) {
	if err := checkFilter(filter); err != nil {
		return nil, err
	}
	cursor, err := base64.RawURLEncoding.DecodeString(after)
	if err != nil {
		return nil, &Error{
			Kind: Invalid, Title: "invalid page cursor", Detail: "after must be the value of next from the previous page",
			Hint: "start again without after",
		}
	}
	p := &RetainedPage{Messages: []Seen{}}
	limit = min(max(limit, 1), MaxPageSize)
	err = a.eachRetained(filter, string(cursor), limit, func(rec *store.Record) {
		p.Messages = append(p.Messages, seenOf(rec, time.Time{}))
	}, func(next string) {
		p.Next = base64.RawURLEncoding.EncodeToString([]byte(next))
	})
	return p, err
}

// eachRetained calls f for the retained messages that match filter, starting from the given
// pagination cursor. It reads in batches, so it may exceed the limit. If messages remain, it passes
// the cursor for the next page to the second callback.
func (a *Admin) eachRetained(filter, after string, limit int, f func(*store.Record), more func(next string)) error {
	var end []store.Position
	for _, q := range a.opts.Store.Queues(filter) {
		end = append(end, store.Position{Queue: q, Offset: a.opts.Store.Next(q)})
	}
	for n := 0; ; {
		recs, next, err := a.opts.Store.FindRetained(filter, after, end, retainedBytes)
		if err != nil {
			return storeError(err)
		}
		for i := range recs {
			f(&recs[i])
		}
		if n += len(recs); next == "" {
			return nil
		}
		if n >= limit {
			more(next)
			return nil
		}
		after = next
	}
}

// maxCleared is the maximum number of retained messages that one request can clear.
const maxCleared = 100_000

// ClearRetained deletes the retained messages whose topics match filter, but only if their number
// is exactly the expected count. As MQTT specifies, current subscribers receive an empty message
// for each.
func (a *Admin) ClearRetained(filter string, expect int) (cleared int, err error) {
	if err := checkFilter(filter); err != nil {
		return 0, err
	}
	var topics []string
	err = a.eachRetained(filter, "", maxCleared+1, func(rec *store.Record) { topics = append(topics, strings.Clone(rec.Topic)) },
		func(string) {})
	switch {
	case err != nil:
		return 0, err
	case len(topics) > maxCleared:
		return 0, &Error{
			Kind: Invalid, Title: "too many retained messages match", Detail: fmt.Sprintf("more than %d match", maxCleared),
			Hint: "clear them with several narrower filters",
		}
	case len(topics) != expect:
		return 0, &Error{
			Kind: Conflict, Title: "unexpected number of retained messages",
			Detail: fmt.Sprintf("found %d, expected %d", len(topics), expect),
			Hint:   "nothing was cleared; list the messages again and retry",
		}
	}
	var done clearing
	for _, name := range topics {
		done.left.Add(1)
		a.opts.Store.Append(&store.Message{Topic: name, QoS: 1, Retain: true}, &done, 0)
	}
	done.left.Wait()
	if done.err != nil {
		return done.cleared, storeError(done.err)
	}
	return done.cleared, nil
}

// clearing collects the results of the appends that ClearRetained starts.
type clearing struct {
	left    sync.WaitGroup
	mu      sync.Mutex
	cleared int
	err     error // the first error
}

// Appended implements store.Completion.
func (c *clearing) Appended(_ uint64, _ store.Position, err error) {
	defer c.left.Done()
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err == nil:
		c.cleared++
	case c.err == nil:
		c.err = err
	}
}

func checkFilter(filter string) error {
	if topic.ValidFilter(filter) && router.MaySubscribe(topic.First(filter)) && filter != store.P2P {
		return nil
	}
	return &Error{
		Kind: Invalid, Title: "not a topic filter", Detail: fmt.Sprintf("%.100q", filter),
		Hint: "+ matches one whole level and # matches all remaining levels, as in fleet/+/temp or fleet/#",
	}
}
