package systemlog

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Another node's message precedes each record, and could be a seal. No Reader is running.
func TestUnreadableQueueFailsRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, start := testkit.StartPeer(t), time.Now()
		p.ServeStoredMessages()
		l := newLog(t, p, Options{Elapsed: func() time.Duration { return time.Since(start) }})
		write := func() error {
			_, err := l.sendTagged(t.Context(), l.Queues[0].Current().Name, tag, appendRecord(nil, []byte("other")), nil)
			testutil.Must(t, err)
			done, deadline := make(chan error, 1), time.Since(start)+time.Second
			l.Queues[0].Writer.Append(Record{Data: []byte("x"), Deadline: deadline, Done: func(err error) { done <- err }})
			return testutil.Receive(t, done)
		}
		p.Deny(testkit.CodePull, "")
		if err := write(); !errors.Is(err, errUnconfirmed) {
			t.Errorf("got %v", err)
		}
		p.On(func(*remotingtest.Request) bool { return false })
		testutil.Must(t, write())
	})
}
