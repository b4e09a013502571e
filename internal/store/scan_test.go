package store

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// pagedLog has a record at each offset in [first, end), and returns two of them per page.
type pagedLog struct {
	first, end int64
	grows      time.Duration // after this time, the log has ten more records
	indexed    time.Duration // the time until which reads wait for the index
	fault      error         // is returned at offset 4
	skips      int64         // how far the failed read advances

	began time.Time
}

func (l *pagedLog) Read(from Position, q *Query, _ int) (recs []Record, next, missed int64, err error) {
	age, end := time.Since(l.began), l.end
	switch {
	case age < l.indexed && q.Ready == nil:
		time.Sleep(l.indexed - age)
	case age < l.indexed:
		time.AfterFunc(l.indexed-age, q.Ready)
		return nil, from.Offset, 0, ErrPending
	case l.fault != nil && from.Offset == 4:
		return nil, from.Offset + l.skips, 0, l.fault
	case l.grows > 0 && age >= l.grows:
		end += 10
	}

	for next = max(from.Offset, l.first); next < end && len(recs) < 2; next++ {
		recs = append(recs, Record{Position: Position{Offset: next}})
	}
	return recs, next, max(l.first-from.Offset, 0), nil
}

// scanResult is all that a caller can observe of a scan.
type scanResult struct {
	offsets      string
	from, missed int64
	took         time.Duration
	canceled     bool
	err          error
}

func runScan(ctx context.Context, log pagedLog, s Scan) (r scanResult) {
	log.began = time.Now()
	s.Log, s.Query = &log, &Query{}
	for rec, err := range s.Records(ctx) { // does not break, because an error must end the scan
		r.err = err
		if err == nil {
			r.offsets += fmt.Sprint(rec.Offset)
		}
	}
	r.from, r.missed, r.took, r.canceled = s.From.Offset, s.Missed, time.Since(log.began), s.Query.IsCanceled()
	return r
}

func TestScan(t *testing.T) {
	const timeout = time.Minute
	for name, c := range map[string]struct {
		log  pagedLog
		scan Scan
		want scanResult
	}{
		"ends within a page": {pagedLog{end: 9}, Scan{From: Position{Offset: 2}, To: 5}, scanResult{offsets: "234", from: 5}},
		"empty range":        {pagedLog{fault: ErrClosed}, Scan{From: Position{Offset: 4}, To: 4}, scanResult{from: 4}},
		"readable end":       {pagedLog{end: 3}, Scan{To: ReadableEnd}, scanResult{offsets: "012", from: 3}},
		"trimmed start":      {pagedLog{first: 3, end: 9}, Scan{To: 5}, scanResult{offsets: "34", from: 5, missed: 3}},
		"trimmed range":      {pagedLog{first: 7, end: 9}, Scan{To: 5}, scanResult{from: 5, missed: 7}},
		"skipped damage":     {pagedLog{end: 6, fault: ErrCorrupt, skips: 1}, Scan{To: 6}, scanResult{offsets: "01235", from: 6}},
		"impassable damage":  {pagedLog{end: 6, fault: ErrCorrupt}, Scan{To: 6}, scanResult{offsets: "0123", from: 4, err: ErrCorrupt}},
		"page limit":         {pagedLog{end: 9}, Scan{To: 5, MaxPages: 2}, scanResult{offsets: "0123", from: 4, err: ErrPageLimit}},
		"just enough pages":  {pagedLog{end: 9}, Scan{To: 4, MaxPages: 2}, scanResult{offsets: "0123", from: 4}},
		"failed read": {
			pagedLog{end: 6, fault: ErrUnavailable},
			Scan{To: ReadableEnd},
			scanResult{offsets: "0123", from: 4, err: ErrUnavailable},
		},
		"short stall": {
			pagedLog{end: 1, grows: minStallPause},
			Scan{To: 3},
			scanResult{offsets: "012", from: 3, took: minStallPause},
		},
		"lasting stall": {
			pagedLog{end: 1},
			Scan{To: 3},
			scanResult{offsets: "0", from: 1, took: defaultStallTimeout, err: ErrStalled},
		},
		"progress restarts the timeout": {
			pagedLog{grows: time.Second},
			Scan{To: 11, StallTimeout: time.Second},
			scanResult{offsets: "0123456789", from: 10, took: 2 * time.Second, err: ErrStalled},
		},
		"context ends during a stall": {
			pagedLog{},
			Scan{To: 3, StallTimeout: time.Hour},
			scanResult{took: timeout, canceled: true, err: context.DeadlineExceeded},
		},
		"indexing is not a stall": {
			pagedLog{end: 3, indexed: timeout / 2},
			Scan{To: 3},
			scanResult{offsets: "012", from: 3, took: timeout / 2},
		},
		"context ends during indexing": {
			pagedLog{end: 3, indexed: time.Hour},
			Scan{To: 3},
			scanResult{took: timeout, canceled: true, err: context.DeadlineExceeded},
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			if got := runScan(ctx, c.log, c.scan); got != c.want {
				t.Errorf("%s: got %+v (%v), want %+v (%v)", name, got, got.err, c.want, c.want.err)
			}
			if !c.want.canceled && runScan(context.Background(), c.log, c.scan) != c.want {
				t.Errorf("%s: the result differs with a context that never ends", name)
			}
		})
	}
}

// A scan that its caller has left does not move past the records that the caller has not seen.
func TestScanAfterBreak(t *testing.T) {
	s := Scan{Log: &pagedLog{end: 9}, Query: &Query{}, To: 9}
	for rec, err := range s.Records(t.Context()) {
		if err != nil || rec.Offset == 2 {
			break
		}
	}
	if s.From.Offset != 2 {
		t.Errorf("the scan continues at offset %d, want 2", s.From.Offset)
	}
}
