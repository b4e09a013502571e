package systemlog

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Reaching the offset is not enough, and the time that the view takes is never a timeout.
func TestWaitOutlastsBegin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLog(t, testkit.StartPeer(t), Options{Fail: func(err error) { t.Error(err) }})
		v := slowView{begin: make(chan struct{})}
		go l.Read(t.Context(), v)
		result := make(chan error, 1)
		go func() { result <- l.Queues[0].AwaitView(t.Context(), nil) }()

		time.Sleep(time.Minute)
		if len(result) > 0 {
			t.Error("the wait ended before Begin")
		}
		close(v.begin)
		testutil.Must(t, testutil.Receive(t, result))
	})
}

// A record that the broker does not serve is an outage and not lag, until it is known to be lost.
func TestUnservedRecordIsNoLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newLog(t, testkit.StartPeer(t), Options{}).Queues[0]
		q.Reader.caughtUp, q.Writer.written = true, 7
		q.Reader.publishProgress()
		q.Reader.progress.beginPull()
		q.NoteWritten(1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := q.AwaitView(ctx, nil); !errors.Is(err, errNotServed) {
			t.Errorf("the wait ended with %v", err)
		}
		if lag, own := q.Backlog(); lag != 0 || own != 0 {
			t.Errorf("the lag is %v, with %d records", lag, own)
		}

		time.AfterFunc(time.Second, q.Reader.publishEnd)
		testutil.Must(t, q.AwaitView(ctx, nil))
	})
}

func TestMarksAreLimited(t *testing.T) {
	const records = 5 * maxMarks
	var p progress
	for n := range int64(records) {
		p.markLocked(n+1, 1)
	}
	if len(p.marks) > maxMarks || p.own != records || p.knownEndLocked() != records {
		t.Errorf("%d marks hold %d records, up to %d", len(p.marks), p.own, p.knownEndLocked())
	}

	p.advance(records, true)
	if len(p.marks) != 0 || p.own != 0 {
		t.Errorf("%d marks with %d records are left", len(p.marks), p.own)
	}
}
