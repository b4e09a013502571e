package admin

import (
	"fmt"
	"slices"
	"strings"
)

// eventCursor is a position in the events of several nodes. It holds an event ID for each node
// instead of a time, so it is exact whatever their clocks say, and any node can continue from it.
type eventCursor struct {
	// node is the ID of the node whose own events are listed, if no nodes were selected. A load
	// balancer may pass the next request to another one.
	node  string
	marks eventMarks
}

// eventMark lies between the event with this ID and the next one.
type eventMark struct {
	Run uint64 `json:"run"` // see events.run
	ID  int64  `json:"id"`
}

type eventMarks []eventMark

func (marks eventMarks) find(run uint64) (id int64, found bool) {
	i := slices.IndexFunc(marks, func(m eventMark) bool { return m.Run == run })
	if i < 0 {
		return 0, false
	}
	return marks[i].ID, true
}

// maxSilentMarks limits the marks of nodes that did not answer, because each restart leaves one
// behind. The node that has been silent for the longest time is forgotten first.
const maxSilentMarks = 100

// advance returns a cursor with the marks of the nodes that answered. It keeps the other marks,
// because those nodes may answer again.
func (c eventCursor) advance(answered eventMarks) eventCursor {
	silent := slices.DeleteFunc(slices.Clone(c.marks), func(m eventMark) bool {
		_, found := answered.find(m.Run)
		return found
	})
	c.marks = slices.Concat(answered, silent[:min(len(silent), maxSilentMarks)])
	return c
}

const markFormat = "%x-%x"

func (c eventCursor) String() string {
	parts := []string{c.node}
	for _, m := range c.marks {
		parts = append(parts, fmt.Sprintf(markFormat, m.Run, m.ID))
	}
	return strings.Join(parts, "_")
}

// parseEventCursor reverses String. The empty text is a cursor without marks.
func parseEventCursor(text string) (c eventCursor, ok bool) {
	const maxID = 1 << 62 // leaves room for arithmetic
	parts := strings.Split(text, "_")
	c.node = parts[0]
	for _, part := range parts[1:] {
		var m eventMark
		if _, err := fmt.Sscanf(part, markFormat, &m.Run, &m.ID); err != nil || m.ID < 0 || m.ID > maxID {
			return c, false
		}
		c.marks = append(c.marks, m)
	}
	return c, text == "" || (len(c.marks) > 0 && c.String() == text)
}
