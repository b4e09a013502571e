package systemlog

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
)

const (
	// propStart is the writer's starting point, in every message of a log with Options.SkipAhead.
	propStart = "mqttStart"
	// maxUnmarked is the number of messages without propStart, which nodes of 0.5 write, after
	// which the starting point is announced again.
	maxUnmarked = 64
	// maxStartSearch is the number of messages in which a starting node looks for propStart.
	maxStartSearch = 4096
)

// start is a starting point: an offset from which a queue has its whole state. Its offsets are the
// view's, and the zero value means that there is none. See docs/design/compaction.md.
type start struct {
	offset int64
	origin int64              // the state reflects all records from this offset on
	proof  logical.Checkpoint // the starting point is valid while the queue has this message
}

// String returns the value of propStart, or "" for the zero value.
func (s *start) String() string {
	if s.offset == 0 {
		return ""
	}
	return fmt.Sprintf("%d,%d,%d,%d,%s", s.offset, s.origin, s.proof.Offset, s.proof.Time, s.proof.Key)
}

// parseStart returns the zero value for malformed text. It ignores further fields, so that later
// versions can add some.
func parseStart(text string) (s start) {
	fields, numbers := strings.Split(text, ","), []*int64{&s.offset, &s.origin, &s.proof.Offset, &s.proof.Time}
	if len(fields) <= len(numbers) {
		return start{}
	}
	for i, n := range numbers {
		value, err := strconv.ParseInt(fields[i], 10, 64)
		if err != nil || value < 0 {
			return start{}
		}
		*n = value
	}

	s.proof.Key = fields[len(numbers)]
	if s.offset == 0 || s.proof.Offset < s.offset || s.proof.Time == 0 {
		return start{}
	}
	return s
}

// starts is what a node knows about the starting point of a queue. Only the Reader changes it, and
// may therefore read it without the lock.
type starts struct {
	mu       sync.Mutex
	current  start  // the latest one whose proof was intact
	text     string // the same, encoded
	first    int64  // the first offset that the queue's present broker was last known to have
	last     string // the last value of propStart that was read
	unmarked int    // the number of messages since

	checked  string // the last value of propStart that has been adopted or rejected
	searched bool   // whether the end of the queue has been searched since the last rebuild
}

func (s *starts) noteMessage(m *message.Message) {
	value, isMarked := message.Property(m.Properties, propStart)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !isMarked {
		s.unmarked++
		return
	}
	s.unmarked = 0
	if s.last != string(value) { // This saves an allocation per message.
		s.last = string(value)
	}
}

func (s *starts) noteFirst(offset int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.first = offset
}

func (s *starts) get() start {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current
}

func (s *starts) set(current start) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current, s.text = current, current.String()
}

// appendStart appends propStart, if the log has starting points.
func (q *Queue) appendStart(props []byte) ([]byte, error) {
	if q.log.opts.SkipAhead == nil {
		return props, nil
	}
	q.starts.mu.Lock()
	defer q.starts.mu.Unlock()
	// Even without a starting point, the property ends the search for one.
	return message.AppendProperty(props, propStart, cmp.Or(q.starts.text, "0"))
}

// checkStart reports whether the last segment has both the offset and the proof of s. If it does,
// first is the segment's first offset.
func (q *Queue) checkStart(ctx context.Context, s *start) (valid bool, first int64, err error) {
	last, c := q.chain.Load().last(), q.log.cluster
	if s.offset <= last.base {
		return false, 0, nil
	}

	res, err := c.AwaitPull(ctx, last.Queue, c.StartPull(last.Queue, s.proof.Offset-1-last.base, 1))
	if err != nil {
		return false, 0, ifTransient(ctx, err)
	}
	m, _, _ := message.Decode(res.Body) // A missing or malformed message matches no proof.
	found, first := logical.CheckpointAfter(&m), last.base+res.MinOffset
	valid = last.base+found.Offset == s.proof.Offset && found.Time == s.proof.Time && found.Key == s.proof.Key
	return valid && first <= s.offset, first, nil
}

// followStart keeps the queue's starting point up to date. When reading begins, it also offers it
// to the view.
func (r *Reader) followStart(ctx context.Context) error {
	known, skipAhead := &r.q.starts, r.log.opts.SkipAhead
	if skipAhead == nil {
		return nil
	}
	if known.searched {
		// Reading can do without it, and the next pull reports a broker that is down.
		_ = r.adoptStart(ctx, known.last)
		return nil
	}

	text, err := r.searchStart(ctx)
	if err == nil {
		err = r.adoptStart(ctx, text)
	}
	if err != nil {
		return err
	}
	known.searched = true
	if s := known.current; s.offset > r.checkpoint.Offset {
		if err := skipAhead(r.q.Number, s.offset, s.origin); err != nil {
			return &viewError{err}
		}
		r.end = max(r.end, s.proof.Offset)
		r.syncWithView()
	}
	return nil
}

// searchStart returns the last value of propStart in the queue, or "" if it finds none.
func (r *Reader) searchStart(ctx context.Context) (text string, err error) {
	last := r.chain.last()
	end := r.end - last.base
	for window, to := int64(1), end; text == "" && err == nil && to > 0 && window <= maxStartSearch; window *= 64 {
		from := max(end-window, 0)
		err = r.log.opts.Registry.Scan(ctx, last.Queue, from, to, func(m *message.Message) error {
			if value, ok := message.Property(m.Properties, propStart); ok {
				text = string(value)
			}
			return nil
		})
		to = from
	}
	return text, ifTransient(ctx, err)
}

// adoptStart makes a value of propStart the current starting point, if it is later and valid. A
// message that was in flight during a truncation carries an invalid one.
func (r *Reader) adoptStart(ctx context.Context, text string) error {
	known := &r.q.starts
	if text == known.checked {
		return nil
	}

	if s := parseStart(text); s.offset > known.current.offset {
		valid, _, err := r.q.checkStart(ctx, &s)
		if err != nil {
			return err
		}
		if valid {
			known.set(s)
		}
	}
	known.checked = text
	return nil
}

// recheckStart forgets the starting point if it is no longer valid. It reports whether the view is
// then incomplete, because it may have skipped to that point without having reached the proof.
func (r *Reader) recheckStart(ctx context.Context) (isIncomplete bool, err error) {
	known := &r.q.starts
	s := known.current
	valid, _, err := r.q.checkStart(ctx, &s)
	if valid || err != nil {
		return false, err
	}
	known.set(start{})
	known.checked = ""
	return r.checkpoint.Offset < s.proof.Offset, nil
}

// ifTransient returns err if a retry is likely to succeed. An old message that the broker cannot
// serve must not block the queue, which can be read without a starting point.
func ifTransient(ctx context.Context, err error) error {
	if ctx.Err() != nil || cluster.IsUnreachable(err) || cluster.IsBusy(err) {
		return err
	}
	return nil
}

// Start returns the offset of q's starting point, or 0 if it has none.
func (q *Queue) Start() int64 { return q.starts.get().offset }

// FirstNeeded returns the offset at which a new node begins to read q, once any move is complete.
func (q *Queue) FirstNeeded() int64 {
	q.starts.mu.Lock()
	defer q.starts.mu.Unlock()
	return max(q.starts.current.offset, q.starts.first, q.chain.Load().last().base)
}

// SetStart announces a starting point. proof is the bookmark of a View.Read after which the view
// needed no record below the offset. It does nothing if q has been truncated or moved since.
func (q *Queue) SetStart(ctx context.Context, offset int64, proof []byte) error {
	var b bookmark
	if err := json.Unmarshal(proof, &b); err != nil {
		return fmt.Errorf("decode the bookmark of queue %d: %w", q.Number, err)
	}
	previous, s := q.starts.get(), start{offset: offset, proof: b.Checkpoint}
	valid, first, err := q.checkStart(ctx, &s)
	if !valid || offset <= previous.offset {
		return err
	}

	// Every view reflects all that the log still has, and so all that the previous point stands
	// for.
	switch {
	case previous.offset >= first:
		s.origin = previous.origin
	case !q.IsCompleteFrom(first): // A complete move stands for all earlier segments.
		s.origin = first
	}
	return q.announce(ctx, &s)
}

// RepeatStart announces the starting point again if the last messages of q do not show it.
func (q *Queue) RepeatStart(ctx context.Context) error {
	known := &q.starts
	known.mu.Lock()
	s := known.current
	isHidden := known.unmarked >= maxUnmarked || (known.last != "" && parseStart(known.last).offset != s.offset)
	known.mu.Unlock()

	if !isHidden || s.offset == 0 || s.offset < q.FirstNeeded() {
		return nil
	}
	return q.announce(ctx, &s)
}

func (q *Queue) announce(ctx context.Context, s *start) error {
	props, err := message.AppendProperty(nil, propStart, s.String())
	if err == nil {
		_, err = q.log.sendTagged(ctx, q.Current().Name, skipTag, []byte("start"), props)
	}
	return err
}
