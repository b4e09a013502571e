package transfer

import (
	"fmt"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// scan reads the backlog of a session or group, from its cursors to the current end of the log.
type scan struct {
	owner   string // a client ID or a group's filter
	query   *store.Query
	cursors cursor.List
	ends    []store.Position
	watched []string
}

// watch makes the queues of filter readable, and notes where they end.
func (s *scan) watch(log store.Log, filter string) error {
	ends, err := log.Watch(filter)
	if err != nil {
		return err
	}
	s.watched = append(s.watched, filter)
	s.ends = cursor.Replace(s.ends, ends...)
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
	// A queue without an end no longer exists.
	isFinished := func(c cursor.Cursor) bool { return !store.Position{Queue: c.Queue, Offset: c.Next}.Below(s.ends) }
	s.cursors = slices.DeleteFunc(s.cursors, isFinished)
	for page, err := range s.cursors.Merge(e.ctx, e.Store, s.query, s.ends) {
		if err == nil && page.Missed > 0 {
			err = e.w.LeaveOut("backlog segment", s.owner, reasonDeleted)
		}
		for i := 0; err == nil && i < len(page.Records); i++ {
			if rec := &page.Records[i]; rec.Below(s.ends) {
				err = visit(rec)
			}
		}
		if err != nil {
			return err
		}
		s.cursors = slices.DeleteFunc(s.cursors, isFinished)
	}
	return e.ctx.Err()
}
