package systemlog

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// offsetView is a View that keeps only its offset.
type offsetView struct {
	noView
	next atomic.Int64
}

func (v *offsetView) Next(int) (int64, []byte) { return v.next.Load(), nil }

func (v *offsetView) Read(_ int, _ []view.Entry, next int64, _ []byte) error {
	v.next.Store(next)
	return nil
}

// After one pause, a reader gets everything that has accumulated, however many pulls that takes.
func TestNoPauseWhileBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const messages = 100
		p := testkit.StartPeer(t)
		p.ServeStoredMessages()
		p.On(func(r *remotingtest.Request) bool {
			if r.Code == testkit.CodePull {
				r.Fields["maxMsgNums"] = "4"
			}
			return false
		})
		l, v := newLog(t, p, Options{Fail: func(err error) { t.Error(err) }}), &offsetView{}
		l.Read(t.Context(), v)

		for range messages {
			_, err := l.sendTagged(t.Context(), l.Queues[0].Current().Name, tag, appendRecord(nil, []byte("x")), nil)
			testutil.Must(t, err)
			synctest.Wait()
		}
		if got := v.next.Load(); got < pullBurst || got > pullBurst+1 {
			t.Errorf("read %d messages before the first pause, want about %d", got, pullBurst)
		}

		time.Sleep(pullInterval)
		synctest.Wait()
		if got := v.next.Load(); got != messages {
			t.Errorf("read %d messages after one pause, want %d", got, messages)
		}
	})
}
