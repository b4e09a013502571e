package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

// ReadableEnd is the Scan.To of a scan that reads as far as this node can read right now. Unlike
// Log.Next, it also suits a queue that this node has not begun to tail.
const ReadableEnd = math.MaxInt64

// A scan stalls when it has read all that this node has received, but has not reached its end.
// That normally lasts for a few milliseconds. It lasts longer if the queue's broker is unavailable.
// If the last records of the range were lost before this node received them, it lasts until the
// queue gets another record.
const (
	// defaultStallTimeout suits a caller that can use a partial result, or that delays other work.
	defaultStallTimeout = 500 * time.Millisecond
	// LongStallTimeout suits an operation that fails unless its scan is complete.
	LongStallTimeout = 10 * time.Second

	// The pauses of a stalled scan grow, because each attempt may be a request to RocketMQ.
	minStallPause, maxStallPause = 5 * time.Millisecond, 100 * time.Millisecond
)

const defaultScanPageBytes = 256 << 10

var (
	// ErrStalled means that a scan has made no progress for its StallTimeout. It wraps
	// ErrUnavailable.
	ErrStalled = fmt.Errorf("%w: this node has not read the queue that far", ErrUnavailable)
	// ErrPageLimit means that a scan has read its MaxPages without reaching its end.
	ErrPageLimit = errors.New("store: scan reached its page limit")
)

// PageReader is the part of Log that a Scan needs.
type PageReader interface {
	Read(from Position, q *Query, maxBytes int) (recs []Record, next int64, missed int64, err error)
}

// Scan reads a range of one queue on the caller's goroutine. It is for searches and counts. The
// catch-up of sessions and groups must not block, and reads single pages instead.
type Scan struct {
	Log PageReader
	// Query selects the records. The scan sets its Ready, and cancels it if the context ends. Scans
	// that run one after another with the same context may share a Query.
	Query *Query
	// From is where the scan begins. It advances after each page, up to To, so after an error it is
	// the first position that has not been read.
	From Position
	To   int64 // the offset at which the scan ends, exclusive, or ReadableEnd

	PageBytes    int           // the approximate size of one read; the default is 256 KiB
	MaxPages     int           // for each call to Records; the default is no limit
	StallTimeout time.Duration // the default is half a second

	// Missed counts the offsets that the store has skipped because their records had expired or
	// were damaged. That is not an error, because no later scan would find those records.
	Missed int64
}

// Records returns the matching records in order. If the scan ends before To, the last element is a
// nil record with an error, so a loop that ends without an error has seen the whole range.
//
// The scan waits for the topic index, and for records that this node has yet to receive. It does
// not retry a failed read. The error is ErrStalled, ErrPageLimit, or an error of ctx or Log.Read.
func (s *Scan) Records(ctx context.Context) iter.Seq2[*Record, error] {
	return func(yield func(*Record, error) bool) {
		if err := s.yieldRecords(ctx, yield); err != nil {
			yield(nil, err)
		}
	}
}

// yieldRecords implements Records, but returns the error. It returns nil once yield has returned
// false, because yield must not be called again.
func (s *Scan) yieldRecords(ctx context.Context, yield func(*Record, error) bool) error {
	for pages := 0; s.From.Offset < s.To; pages++ {
		if s.MaxPages > 0 && pages == s.MaxPages {
			return ErrPageLimit
		}
		recs, next, err := s.awaitPage(ctx)
		if err != nil {
			return err
		}
		if next <= s.From.Offset { // the scan has reached ReadableEnd
			return nil
		}

		// Log.Read does not know s.To, so the last page can reach beyond it.
		for i := 0; i < len(recs) && recs[i].Offset < s.To; i++ {
			if !yield(&recs[i], nil) {
				return nil
			}
		}
		s.From.Offset = min(next, s.To)
	}
	return nil
}

// awaitPage reads the page at s.From, and repeats the read while the scan is stalled.
func (s *Scan) awaitPage(ctx context.Context) (recs []Record, next int64, err error) {
	deadline := time.Now().Add(cmp.Or(s.StallTimeout, defaultStallTimeout))
	for pause := minStallPause; ; pause = min(2*pause, maxStallPause) {
		recs, next, err = s.readPage(ctx)
		if err != nil || next > s.From.Offset || s.To == ReadableEnd {
			return recs, next, err
		}

		// If ctx is done, readPage cancels the query and reports that.
		if !syncutil.SleepWithin(ctx, pause, deadline) && ctx.Err() == nil {
			return nil, 0, ErrStalled
		}
	}
}

// readPage reads the page at s.From, and waits for the topic index if necessary.
func (s *Scan) readPage(ctx context.Context) (recs []Record, next int64, err error) {
	// If nothing can interrupt the wait, it is left to the store, which then does not end a page at
	// each gap in the index.
	var indexed chan struct{}
	if ctx.Done() != nil {
		indexed = make(chan struct{}, 1)
		s.Query.Ready = func() { syncutil.Wake(indexed) }
	}

	for ctx.Err() == nil {
		recs, next, missed, err := s.Log.Read(s.From, s.Query, cmp.Or(s.PageBytes, defaultScanPageBytes))
		passedDamage := errors.Is(err, ErrCorrupt) && next > s.From.Offset
		if err == nil || passedDamage {
			s.Missed += missed
			return recs, next, nil
		}
		if !errors.Is(err, ErrPending) {
			return nil, 0, err
		}

		select {
		case <-indexed:
		case <-ctx.Done():
		}
	}
	s.Query.Cancel()
	return nil, 0, ctx.Err()
}
