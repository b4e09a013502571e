package cluster

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// If a broker has lost earlier messages, later messages are renumbered to the offsets at which the
// broker serves them.
func TestRenumber(t *testing.T) {
	const size = 100
	for _, c := range []struct {
		what       string
		stored     []int64 // offsets inside the messages
		at, next   int64
		want       []int64
		gap        int64
		incomplete int // bytes of a trailing incomplete message
	}{
		{"no gap", []int64{7, 8}, 7, 9, []int64{7, 8}, 0, 0},
		{"three missing before the response", []int64{10, 11}, 7, 9, []int64{7, 8}, 3, 0},
		{"one missing within the response", []int64{7, 9}, 7, 9, []int64{7, 8}, 1, 50},
		{"filtered response", []int64{8, 9}, 7, 10, []int64{8, 9}, 0, 0},
	} {
		var body []byte
		for _, offset := range c.stored {
			m := make([]byte, size)
			binary.BigEndian.PutUint32(m, size)
			binary.BigEndian.PutUint64(m[queueOffsetAt:], uint64(offset))
			body = append(body, m...)
		}
		body = append(body, binary.BigEndian.AppendUint32(nil, size)...)
		body = append(body, make([]byte, c.incomplete)...)
		gap := renumber(&remoting.PullResult{Body: body, NextOffset: c.next}, c.at)
		var got []int64
		eachOffset(body, func(field []byte) { got = append(got, int64(binary.BigEndian.Uint64(field))) })
		if gap != c.gap || !slices.Equal(got, c.want) {
			t.Errorf("%s: offsets %v, %d missing, want %v and %d", c.what, got, gap, c.want, c.gap)
		}
	}
}
