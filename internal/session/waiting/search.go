package waiting

import (
	"cmp"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Query selects the messages that a search considers. It leaves out those that are newer than the
// timeline.
type Query struct {
	Timeline
	// If Topic is not empty, only Messages count, which must have that topic.
	Topic    string
	Messages []store.Position
}

// Search finds the oldest of the candidates that a session or a group shows it. Each method reports
// whether its candidate is the oldest so far, and in that case resets the rest of Wait.
type Search struct {
	*Query
	Wait
}

// Found reports whether any candidate has counted.
func (s *Search) Found() bool { return !s.Since.IsZero() }

// Unacknowledged considers a message that has been read from the log.
func (s *Search) Unacknowledged(at store.Position) bool {
	return (s.Topic == "" || slices.Contains(s.Messages, at)) && s.consider(s.firstSeen(at), at, true)
}

// Unread considers the backlog at some cursors.
func (s *Search) Unread(cursors cursor.List) (oldest bool) {
	for _, c := range cursors {
		isAhead := func(m store.Position) bool { return m.Queue == c.Queue && m.Offset >= c.Next }
		if at := (store.Position{Queue: c.Queue, Offset: c.Next}); !c.Live && (s.Topic == "" || slices.ContainsFunc(s.Messages, isAhead)) {
			oldest = s.consider(s.firstSeen(at), at, false) || oldest
		}
	}
	return oldest
}

// Unlogged considers work that has no position. progress, which must not be negative, takes its
// place, and has to change when the work advances.
func (s *Search) Unlogged(since time.Time, progress int64) bool {
	return !since.After(s.Last) && s.consider(since, store.Position{Offset: -1 - progress}, false)
}

// consider breaks ties by position, so that the result changes only when the reader advances.
func (s *Search) consider(since time.Time, at store.Position, inFlight bool) bool {
	if since.IsZero() ||
		(s.Found() && cmp.Or(since.Compare(s.Since), cmp.Compare(at.Queue, s.At.Queue), cmp.Compare(at.Offset, s.At.Offset)) >= 0) {
		return false
	}
	s.Wait = Wait{Since: since, At: at, InFlight: inFlight}
	return true
}
