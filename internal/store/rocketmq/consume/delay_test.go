package consume

import (
	"errors"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

func TestDelay(t *testing.T) {
	var d delay
	for i, poll := range []struct {
		end, reached int64
		err          error
		since        int64 // the index of a poll, or -1
	}{
		{10, 10, nil, -1},
		{100, 20, nil, 1},
		{200, 99, nil, 1},
		{300, 150, nil, 2},
		{0, 150, store.ErrUnavailable, 2},
		{120, 120, nil, -1}, // truncated
		{0, 120, store.ErrUnavailable, 6},
		{0, 120, store.ErrUnavailable, 6},
		{120, 120, nil, -1},
	} {
		now := time.Unix(int64(10*i), 0)
		if poll.err == nil {
			d.noteEnd(now, poll.end)
		}
		d.noteAttempt(now, poll.reached, poll.err)
		if since, err := d.oldest(); max(since.Unix()/10, -1) != poll.since || !errors.Is(err, poll.err) {
			t.Errorf("after poll %d, got %v and %v", i, since, err)
		}
	}
}
