package admin

import (
	"fmt"
	"slices"
	"strings"
)

// eventCursor is a position in the events of several nodes. It holds an event ID for each node
// instead of a time, so it is exact whatever their clocks say, and any node can continue from it.
type eventCursor []eventMark

// eventMark lies between the event with this ID and the next one.
type eventMark struct {
	Run uint64 `json:"run"` // identifies the node; see store.RunOf
	ID  int64  `json:"id"`
}

func (c eventCursor) find(run uint64) (id int64, found bool) {
	i := slices.IndexFunc(c, func(m eventMark) bool { return m.Run == run })
	if i < 0 {
		return 0, false
	}
	return c[i].ID, true
}

// maxSilentMarks limits the marks of nodes that did not answer, because each restart leaves one
// behind. The node that has been silent for the longest time is forgotten first.
const maxSilentMarks = 100

// advance returns a cursor with the marks of the nodes that answered. It keeps the other marks,
// because those nodes may answer again.
func (c eventCursor) advance(answered eventCursor) eventCursor {
	silent := slices.DeleteFunc(slices.Clone(c), func(m eventMark) bool {
		_, found := answered.find(m.Run)
		return found
	})
	return slices.Concat(answered, silent[:min(len(silent), maxSilentMarks)])
}

const markFormat = "%x-%x"

func (c eventCursor) String() string {
	var parts []string
	for _, m := range c {
		parts = append(parts, fmt.Sprintf(markFormat, m.Run, m.ID))
	}
	return strings.Join(parts, "_")
}

// parseEventCursor reverses String. The empty text is a cursor without marks.
func parseEventCursor(text string) (c eventCursor, ok bool) {
	const maxID = 1 << 62 // leaves room for arithmetic
	if text == "" {
		return nil, true
	}

	for part := range strings.SplitSeq(text, "_") {
		var m eventMark
		if _, err := fmt.Sscanf(part, markFormat, &m.Run, &m.ID); err != nil || m.ID < 0 || m.ID > maxID {
			return nil, false
		}
		c = append(c, m)
	}
	return c, c.String() == text
}
