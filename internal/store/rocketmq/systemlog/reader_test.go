package systemlog

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// noView is a View that ignores everything.
type noView struct{}

func (noView) Next(int) (int64, []byte)                    { return 0, nil }
func (noView) Read(int, []view.Entry, int64, []byte) error { return nil }
func (noView) Seek(int, int64) error                       { return nil }
func (noView) Begin(int) error                             { return nil }
func (noView) Rebuild(int, int64, bool) error              { return nil }

// slowView is a View whose Begin blocks until the test releases it.
type slowView struct {
	noView
	begin chan struct{}
}

func (v slowView) Begin(int) error {
	<-v.begin
	return nil
}

// While a starting node is catching up, it periodically logs how many messages are left.
func TestProgressIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		reported, writer := io.Pipe()
		l := newLogWithHandler(t, p, Options{Name: "the log", Fail: func(err error) { t.Error(err) }, ProgressInterval: time.Millisecond},
			slog.NewTextHandler(writer, nil))
		v := slowView{begin: make(chan struct{})}
		read := make(chan struct{})
		go func() {
			l.Read(t.Context(), v)
			close(read)
		}()
		line, err := bufio.NewReader(reported).ReadString('\n')
		testutil.Must(t, err)
		if !strings.Contains(line, `log="the log" messages=0`) {
			t.Errorf("unexpected log line %q", line)
		}
		testutil.Must(t, reported.Close())
		close(v.begin)
		testutil.Receive(t, read)
	})
}

// The reader clears its error as soon as the broker recovers, even if no new record arrives.
// Otherwise lookups of retained messages would keep skipping the queue.
func TestReaderRecoversWithoutNewRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		var pulls atomic.Int64
		p.On(func(r *remotingtest.Request) bool {
			if r.Code != testkit.CodePull || r.Fields["topic"] != "log" {
				return false
			}
			first := pulls.Add(1) == 1
			if first {
				r.Reply(1, "once", nil, nil)
			}
			return first // Later pulls find no messages, so the broker holds the long polls.
		})
		l := newLog(t, p, Options{Fail: func(err error) { t.Error(err) }})
		l.Read(t.Context(), noView{})
		r := l.Queues[0].Reader
		testutil.Eventually(t, "the reader recovers", func() bool { return pulls.Load() > 1 && !r.IsFailing() })
	})
}

// resumingView is a View that has read up to offset 5, and that records whether it was rebuilt.
type resumingView struct {
	noView
	rebuilt, gap *atomic.Bool
}

func (resumingView) Next(int) (int64, []byte) { return 5, []byte(`{"Offset":5,"Time":1,"Key":"k"}`) }

func (v resumingView) Rebuild(_ int, _ int64, gap bool) error {
	v.gap.Store(gap)
	v.rebuilt.Store(true)
	return nil
}

// If the broker has deleted the last message that a node read, the log may have been truncated and
// refilled up to the same offset. The node must reread the log instead of trusting its checkpoint,
// but must not discard its state.
func TestTrimmedCheckpointIsNotTrusted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for end, want := range map[string]bool{"5": false, "9": true} {
			p := testkit.StartPeer(t)
			var resumed atomic.Bool
			p.On(func(r *remotingtest.Request) bool {
				if r.Code != testkit.CodePull || r.Fields["topic"] != "log" {
					return false
				}
				if r.Fields["queueOffset"] != "4" {
					resumed.Store(true)
					return true
				}
				const offsetMoved = 21
				r.Reply(offsetMoved, "OFFSET_TOO_SMALL", map[string]string{
					"nextBeginOffset": "5", "minOffset": "5", "maxOffset": end, "suggestWhichBrokerId": "0",
				}, nil)
				return true
			})
			v := resumingView{rebuilt: new(atomic.Bool), gap: new(atomic.Bool)}
			ctx, cancel := context.WithCancel(t.Context())
			var reading sync.WaitGroup
			l := newLog(t, p, Options{Fail: func(err error) { t.Error(err) }})
			reading.Go(func() { l.Read(ctx, v) })
			testutil.Eventually(t, "the reader resumes", resumed.Load)
			cancel()
			reading.Wait()
			if v.rebuilt.Load() != want || v.gap.Load() {
				t.Errorf("log ends at %s: rebuilt %v with gap %v, want %v without a gap", end, v.rebuilt.Load(), v.gap.Load(), want)
			}
		}
	})
}
