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

// RetainedPage is a part of the retained messages.
type RetainedPage struct {
	Messages []Seen `json:"messages"`
	Next     string `json:"next,omitempty" doc:"Where the list goes on; give it as after. There is none on the last page."`
}

// retainedBytes is how much is read for a page at a time.
const retainedBytes = 256 << 10

// Retained lists retained messages whose topics filter matches.
func (a *Admin) Retained(filter, after string, limit int) (*RetainedPage, error) {
	if err := checkFilter(filter); err != nil {
		return nil, err
	}
	place, err := base64.RawURLEncoding.DecodeString(after)
	if err != nil {
		return nil, &Error{Kind: Invalid, Title: "there is no such page", Detail: "after is not what next of the page before said", Hint: "begin again without after"}
	}
	p := &RetainedPage{Messages: []Seen{}}
	limit = min(max(limit, 1), MostListed)
	err = a.eachRetained(filter, string(place), limit, func(rec *store.Record) { p.Messages = append(p.Messages, seenOf(rec, time.Time{})) }, func(next string) {
		p.Next = base64.RawURLEncoding.EncodeToString([]byte(next))
	})
	return p, err
}

// eachRetained calls f with retained messages from behind the place after, at least limit if there are so many, and more with the place to go on from, if there is one.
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

// mostCleared is how many retained messages are cleared at once.
const mostCleared = 100_000

// ClearRetained clears the retained messages whose topics filter matches, if there are as many as the caller expects. Subscribers get an empty message for each, as MQTT has it.
func (a *Admin) ClearRetained(filter string, expect int) (cleared int, err error) {
	if err := checkFilter(filter); err != nil {
		return 0, err
	}
	var topics []string
	err = a.eachRetained(filter, "", mostCleared+1, func(rec *store.Record) { topics = append(topics, strings.Clone(rec.Topic)) }, func(string) {})
	switch {
	case err != nil:
		return 0, err
	case len(topics) > mostCleared:
		return 0, &Error{Kind: Invalid, Title: "too many retained messages match", Detail: fmt.Sprintf("more than %d do", mostCleared), Hint: "clear them with several narrower filters"}
	case len(topics) != expect:
		return 0, &Error{
			Kind: Conflict, Title: "another number of retained messages matches", Detail: fmt.Sprintf("%d match, %d were expected", len(topics), expect),
			Hint: "look at them again; nothing was cleared",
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

// clearing counts what was cleared.
type clearing struct {
	left    sync.WaitGroup
	mu      sync.Mutex
	cleared int
	err     error // the first one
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
	return &Error{Kind: Invalid, Title: "not a topic filter", Detail: fmt.Sprintf("%.100q", filter), Hint: "+ stands for one whole level, # for all that follow, as in fleet/+/temp or fleet/#"}
}
