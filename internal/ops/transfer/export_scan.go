package transfer

import (
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A node reads a queue only as far as it has tailed it, which can briefly be less than its end.
const (
	stallTimeout = 30 * time.Second
	stallPoll    = 10 * time.Millisecond
)

// scan reads the backlog of a session or group, from its cursors to the current end of the log.
type scan struct {
	owner   string // a client ID or a group's filter
	query   *store.Query
	cursors cursor.List
	ends    map[store.Queue]int64
	watched []string
}

// watch makes the queues of filter readable, and notes where they end.
func (s *scan) watch(log store.Log, filter string) error {
	ends, err := log.Watch(filter)
	if err != nil {
		return err
	}
	s.watched = append(s.watched, filter)
	if s.ends == nil {
		s.ends = map[store.Queue]int64{}
	}
	for _, end := range ends {
		s.ends[end.Queue] = end.Offset
	}
	if cursor.AnyUnavailable(log, log.Queues(filter), ends) {
		return fmt.Errorf("a broker with messages for %.200q is not responding: %w", filter, store.ErrUnavailable)
	}
	return nil
}

func (s *scan) unwatch(log store.Log) {
	for _, filter := range s.watched {
		log.Unwatch(filter)
	}
}

// run calls visit for each message that the scan's query matches. It merges the queues, oldest
// message first.
func (e *exporter) run(s *scan, visit func(*store.Record) error) error {
	for progressed := time.Now(); ; {
		// A queue without an end no longer exists.
		s.cursors = slices.DeleteFunc(s.cursors, func(c cursor.Cursor) bool { return c.Next >= s.ends[c.Queue] })
		if err := e.ctx.Err(); err != nil || len(s.cursors) == 0 {
			return err
		}
		page, _, err := cursor.ReadPage(e.Store, s.cursors, s.query, cursor.PageBytes)
		if err != nil {
			return err
		}
		if page == nil {
			continue
		}
		if err := e.visitPage(s, page, visit); err != nil {
			return err
		}
		switch {
		case !slices.Equal(page.From, page.Next):
			progressed = time.Now()
		case time.Since(progressed) > stallTimeout:
			return fmt.Errorf("reading the log made no progress for %v: %w", stallTimeout, store.ErrUnavailable)
		default:
			time.Sleep(stallPoll)
		}
	}
}

func (e *exporter) visitPage(s *scan, page *cursor.Page, visit func(*store.Record) error) error {
	if page.Missed > 0 {
		if err := e.w.LeaveOut("backlog segment", s.owner, reasonDeleted); err != nil {
			return err
		}
	}
	for i := range page.Records {
		if rec := &page.Records[i]; rec.Offset < s.ends[rec.Queue] {
			if err := visit(rec); err != nil {
				return err
			}
		}
	}
	for _, at := range page.Next {
		*s.cursors.Find(at.Queue) = cursor.Cursor{Queue: at.Queue, Next: at.Offset}
	}
	return nil
}
