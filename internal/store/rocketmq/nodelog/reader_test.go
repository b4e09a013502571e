package nodelog

import (
	"bufio"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// noView is a View that is made of nothing.
type noView struct{}

func (noView) Next(int) (int64, []byte)                    { return 0, nil }
func (noView) Read(int, []view.Entry, int64, []byte) error { return nil }
func (noView) Seek(int, int64) error                       { return nil }
func (noView) Begin(int) error                             { return nil }
func (noView) Rebuild(int, int64, bool) error              { return nil }

// slowView is a View that takes its time to begin.
type slowView struct {
	noView
	begin chan struct{}
}

func (v slowView) Begin(int) error {
	<-v.begin
	return nil
}

// An operator whose node starts with much to read is told that it does, and how much is left.
func TestProgressIsTold(t *testing.T) {
	p := testkit.StartPeer(t)
	told, writer := io.Pipe()
	l := newLogTelling(t, p, Options{Name: "the log", Fail: func(err error) { t.Error(err) }, TellEvery: time.Millisecond}, slog.NewTextHandler(writer, nil))
	v := slowView{begin: make(chan struct{})}
	read := make(chan struct{})
	go func() {
		l.Read(t.Context(), v)
		close(read)
	}()
	line, err := bufio.NewReader(told).ReadString('\n')
	testutil.Must(t, err)
	if !strings.Contains(line, `log="the log" messages=0`) {
		t.Errorf("the operator is told %q", line)
	}
	testutil.Must(t, told.Close())
	close(v.begin)
	<-read
}

// A broker that answers again is known to, though nothing is written that it could tell: else who asks what is retained would not wait for it.
func TestDeafReaderHearsAgain(t *testing.T) {
	p := testkit.StartPeer(t)
	var pulls atomic.Int64
	p.On(func(r *remotingtest.Request) bool {
		if r.Code != testkit.AskPull || r.Fields["topic"] != "log" {
			return false
		}
		first := pulls.Add(1) == 1
		if first {
			r.Reply(1, "once", nil, nil)
		}
		return first // then nothing comes, and the broker holds those that may be held
	})
	l := newLog(t, p, Options{Fail: func(err error) { t.Error(err) }})
	l.Read(t.Context(), noView{})
	r := l.Queues[0].Reader
	testutil.Eventually(t, "it reads again, and knows that it can", func() bool { return pulls.Load() > 1 && !r.IsDeaf() })
}
