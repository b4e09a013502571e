package peers

import (
	"context"
	"errors"
	"time"

	"golang.org/x/time/rate"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

// An operation must begin within its timeout. A node that is silent for as long has not answered.
const (
	ReadTimeout   = 1500 * time.Millisecond
	ActionTimeout = 3 * time.Second
)

// A node that reports that it is still working gets this much time in total.
const (
	maxReadTime   = 8 * time.Second
	maxActionTime = 33 * time.Second
)

// The limits of each lane. A rate is per second, and twice as much may come at once.
const (
	askRate    = 200 // a request counts once for each node, up to maxAskCost
	maxAskCost = 10
	serveRate  = 300
	byteRate   = maxAnswerBytes // of the requests and answers that a node sends, after compression
	maxRunning = 8
	maxServed  = 4096 // further requests are ignored
)

// lane holds the limits of one class of operations. Reads and actions each have a lane, so that
// viewers cannot keep an operator from disconnecting a client.
type lane struct {
	timeout, maxTime    time.Duration
	asks, serves, bytes *rate.Limiter
	running             chan struct{}

	// served has the recent requests of other nodes, each with a channel that signals a repeat.
	// Exchange.mu guards it.
	served map[requestKey]chan struct{}
}

type requestKey struct{ instance, id uint64 }

func newLane(timeout, maxTime time.Duration) *lane {
	limiter := func(perSecond int) *rate.Limiter { return rate.NewLimiter(rate.Limit(perSecond), 2*perSecond) }
	return &lane{
		timeout: timeout, maxTime: maxTime, asks: limiter(askRate), serves: limiter(serveRate), bytes: limiter(byteRate),
		running: make(chan struct{}, maxRunning), served: map[requestKey]chan struct{}{},
	}
}

func (e *Exchange) laneOf(operation string) *lane {
	if operator.Viewer.May(e.opts.Operations[operation].Right) {
		return e.reads
	}
	return e.actions
}

// admit reports whether a request for some nodes is within the rate, and waits briefly for that.
func (l *lane) admit(ctx context.Context, nodes int) bool {
	ctx, cancel := context.WithTimeout(ctx, maxRateWait)
	defer cancel()
	return l.asks.WaitN(ctx, min(nodes, maxAskCost)) == nil
}

// close waits for the running operations by taking all of their slots.
func (l *lane) close(ctx context.Context) {
	for range maxRunning {
		select {
		case l.running <- struct{}{}:
		case <-ctx.Done():
			return
		}
	}
}

var errTooMuchData = errors.New("the limit on data between nodes has been reached")

// send sends a result of encodeFrame within the lane's rate.
func (e *Exchange) send(ctx context.Context, l *lane, frame []byte) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if frame == nil || l.bytes.WaitN(ctx, len(frame)) != nil {
		return errTooMuchData
	}
	return e.opts.Channel.Send(ctx, frame)
}
