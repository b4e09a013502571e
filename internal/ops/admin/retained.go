package admin

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/topictree"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// RetainedPage is one page of retained messages.
type RetainedPage struct {
	Messages []Seen   `json:"messages" doc:"The retained messages, sorted by topic."`
	Next     string   `json:"next,omitempty" doc:"Pass this as after to get the next page. Absent on the last page."`
	Notes    []string `json:"notes,omitempty" doc:"A remark if this node reads no retained messages."`
}

const (
	// retainedBytes is the size of each read from the store when all matches are needed.
	retainedBytes = 256 << 10
	// minRetainedWeight is the least that a message counts toward the size of such a read.
	minRetainedWeight = 100
)

// Retained returns a page of the retained messages whose topics match filter.
func (a *Admin) Retained(filter, after string, limit int) (*RetainedPage, error) {
	if err := cmp.Or(checkFilter(filter), a.checkRetainedView()); err != nil {
		return nil, err
	}
	cursor, err := base64.RawURLEncoding.DecodeString(after)
	if err != nil {
		return nil, errBadCursor("after")
	}
	p, clock, ends, next := &RetainedPage{Messages: []Seen{}, Notes: a.RetainedNotes()}, a.clock(), a.logEnds(filter), string(cursor)
	for left := min(max(limit, 1), MaxPageSize); left > 0; {
		var recs []store.Record
		recs, next, err = a.opts.Store.FindRetained(filter, next, ends, left*minRetainedWeight)
		if err != nil {
			return nil, storeError(err)
		}
		if err := a.addPublishers(recs); err != nil {
			return nil, err
		}
		for i := range recs {
			p.Messages = append(p.Messages, seenOf(clock, &recs[i], RetainedID, maxShownPayload))
		}
		left -= len(recs)
		if next == "" {
			break
		}
	}
	p.Next = base64.RawURLEncoding.EncodeToString([]byte(next))
	return p, nil
}

const noRetainedView = "this node reads no retained messages, because it has enableMetaModule=false"

// RetainedNotes explains the empty results of a node without the meta module. It returns nil on
// other nodes.
func (a *Admin) RetainedNotes() []string {
	if !a.lacksRetainedView() {
		return nil
	}
	return []string{noRetainedView}
}

// lacksRetainedView reports whether this is a node of a cluster that runs without the meta module.
func (a *Admin) lacksRetainedView() bool {
	return a.opts.Cluster != nil && a.opts.Cluster.HasUnreadRetained != nil
}

// checkRetainedView returns an error if other nodes may serve retained messages that this node
// cannot see. An empty result would then be wrong.
func (a *Admin) checkRetainedView() error {
	if !a.lacksRetainedView() || !a.opts.Cluster.HasUnreadRetained() {
		return nil
	}

	err := &Error{Kind: Unavailable, Title: "the retained messages are not available here", Detail: noRetainedView}
	switch c := a.cluster.Comparison(); {
	case c != nil && slices.ContainsFunc(c.Differences, func(d Difference) bool { return d.Key == "enableMetaModule" }):
		err.Hint = "use a node with enableMetaModule=true"
	case c == nil || !c.Coverage.Complete:
		err.Hint = "another node may have them, and has not sent its settings; try again, or use a node with enableMetaModule=true"
	default:
		return nil
	}
	return err
}

func (a *Admin) addPublishers(retained []store.Record) error {
	if err := a.opts.Store.AddPublishers(retained); err != nil {
		return storeError(err)
	}
	return nil
}

func errBadCursor(parameter string) error {
	return &Error{
		Kind: Invalid, Title: "invalid page cursor", Detail: parameter + " must be the value of next from the previous page",
		Hint: "start again without " + parameter,
	}
}

// logEnds returns the current end of each queue that may contain messages matching filter.
func (a *Admin) logEnds(filter string) (ends []store.Position) {
	if filter == store.AllRetained {
		filter = "#"
	}
	for _, q := range a.opts.Store.Queues(filter) {
		ends = append(ends, store.Position{Queue: q, Offset: a.opts.Store.Next(q)})
	}
	return ends
}

// eachRetained passes all retained messages that match filter to f, in pages that are never empty.
// It stops at the first error.
func (a *Admin) eachRetained(filter string, f func(page []store.Record) error) error {
	ends := a.logEnds(filter)
	for after := ""; ; {
		page, next, err := a.opts.Store.FindRetained(filter, after, ends, retainedBytes)
		if err != nil {
			return storeError(err)
		}
		if len(page) > 0 {
			err = f(page)
		}
		after = next
		if err != nil || next == "" {
			return err
		}
	}
}

// CountRetained returns the number of retained messages whose topics match filter.
func (a *Admin) CountRetained(filter string) (n int, err error) {
	if err := cmp.Or(checkFilter(filter), a.checkRetainedView()); err != nil {
		return 0, err
	}
	err = a.eachRetained(filter, func(page []store.Record) error { n += len(page); return nil })
	return n, err
}

// ClearRetained deletes the retained messages whose topics match filter, but only if their number
// is exactly the expected count. As MQTT specifies, current subscribers receive an empty message
// for each. The topics disappear from the topic tree.
//
// It works page by page, so its memory does not depend on the number of messages. A message that is
// retained after the count may therefore be cleared too.
func (a *Admin) ClearRetained(ctx context.Context, filter string, expect int) (cleared int, err error) {
	cleared, err = a.clearRetained(filter, expect)
	a.audit(ctx, "clear retained messages", about(fmt.Sprintf("%s (%d)", filter, expect)), err)
	return cleared, err
}

func (a *Admin) clearRetained(filter string, expect int) (cleared int, err error) {
	n, err := a.CountRetained(filter)
	if err != nil {
		return 0, err
	}
	if n != expect {
		return 0, &Error{
			Kind: Conflict, Title: "unexpected number of retained messages", Detail: fmt.Sprintf("found %d, expected %d", n, expect),
			Hint: "nothing was cleared; count the messages again and retry",
		}
	}
	var done clearing
	err = a.eachRetained(filter, func(page []store.Record) error {
		a.clearAll(page, &done)
		if done.err != nil {
			return storeError(fmt.Errorf("cleared only %d of %d messages: %w", done.cleared, n, done.err))
		}
		return nil
	})
	a.merger.expire() // this node may not consume the topics, and then sees none of these messages
	return done.cleared, err
}

// clearAll deletes the given retained messages, and waits until done has all results.
func (a *Admin) clearAll(retained []store.Record, done *clearing) {
	if len(retained) > 0 { // Topics are spread evenly, so one queue stands for all.
		store.PaceRetained(a.opts.Store, retained[0].Topic)
	}
	done.left.Add(len(retained))
	for i := range retained {
		a.opts.Store.Append(&store.Message{Topic: retained[i].Topic, QoS: 1, Retain: true, Origin: topictree.ForgetOrigin}, done, 0)
	}
	done.left.Wait()
}

// clearing collects the results of the appends that clearAll starts.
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

// checkFilter also accepts a topic name of any depth, so that an operator can select a message that
// an earlier version has stored.
func checkFilter(filter string) error {
	if (topic.ValidFilter(filter) || topic.ValidName(filter)) && router.MaySubscribe(topic.First(filter)) && filter != store.P2P {
		return nil
	}
	hint := "+ matches one whole level and # matches all remaining levels, as in fleet/+/temp or fleet/#"
	if topic.TooDeep(filter) {
		hint = fmt.Sprintf("use a filter with at most %d levels", topic.MaxLevels)
	}
	return &Error{Kind: Invalid, Title: "not a topic filter", Detail: fmt.Sprintf("%.100q", filter), Hint: hint}
}

func checkTopic(name string) error {
	if topic.ValidName(name) && !strings.HasPrefix(name, "$share/") {
		return nil
	}
	return &Error{Kind: Invalid, Title: "not a topic name", Detail: fmt.Sprintf("%.100q", name), Hint: "a topic name has no wildcards"}
}
