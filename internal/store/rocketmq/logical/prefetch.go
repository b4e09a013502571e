package logical

import (
	"context"
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// prefetchKey returns the key of a pull for the one message at a broker offset. Such a pull is not
// part of a block, because a Puller that joined it would mispredict its next offset.
func prefetchKey(q *Log, offset int64) blockKey {
	return blockKey{q: q, epoch: q.Offsets.Epoch(), block: offset, isPrefetch: true}
}

// Prefetch starts to pull the message at a broker offset into the pull cache, for PullMessage.
func (l *Logs) Prefetch(q *Log, offset int64) { l.pulls.start(l, prefetchKey(q, offset), offset, 1) }

// PullMessage is like PullOnce for one message, but uses the response to a recent Prefetch.
func (l *Logs) PullMessage(ctx context.Context, q *Log, offset int64) (remoting.PullResult, error) {
	if key := prefetchKey(q, offset); l.pulls.has(key) {
		_, response := l.pulls.start(l, key, offset, 1)
		if res, err := l.awaitPull(ctx, q, response, nil); !errors.Is(err, ErrOffsetsChanged) {
			return res, err
		}
	}
	return l.PullOnce(ctx, q, offset, 1)
}
