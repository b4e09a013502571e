//go:build slow || long

package crash

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// Backups are taken while publishers saturate the broker and retention deletes segments. Each must
// hold every message that was acknowledged before it began and that retention has not deleted.
func TestBackupsUnderLoad(t *testing.T) {
	b := broker.Start(t, broker.Options{Dir: shortDir(t), Set: []string{"segmentSize=2MB", "retentionBytes=16MB"}})
	sleeper := mqtttest.Connect(t, b.TCP, mqtttest.Hello("sleeper", mqtttest.Persistent))
	sleeper.Subscribe("load/0", 1)
	sleeper.Disconnect()
	type taken struct {
		file   string
		acked  [4]int64
		oldest int64 // first offset of the broker's log after the backup
	}
	backups := make([]taken, testutil.Size(t, 2, 20))
	archives, overlapped := t.TempDir(), 0
	t.Run("take", func(t *testing.T) {
		load, oldest := startNumberedLoad(t, b.TCP), int64(0)
		for i := range backups {
			testutil.Eventually(t, "a segment is deleted", func() bool { return oldestSegment(t, b.Dir()) > oldest })
			one := &backups[i]
			for p := range one.acked {
				one.acked[p] = load.acked[p].Load()
			}
			one.file = filepath.Join(archives, fmt.Sprint(i, ".tar"))
			before := oldestSegment(t, b.Dir())
			expectTool(t, 0, "backed up", nil, "backup", one.file, "--data-dir", b.Dir())
			oldest = oldestSegment(t, b.Dir())
			if oldest > before {
				overlapped++
			}
			one.oldest = oldest
		}
	})
	t.Logf("segments were deleted during %d of %d backups; acknowledged before the last: %d", overlapped, len(backups),
		backups[len(backups)-1].acked)
	for i, one := range backups {
		t.Run(fmt.Sprint("restore ", i), func(t *testing.T) {
			dir := t.TempDir()
			expectTool(t, 0, "restored", nil, "restore", one.file, "--data-dir", dir)
			if first := oldestSegment(t, dir); first > one.oldest {
				t.Errorf("the backup starts at offset %d, but the broker still had offset %d", first, one.oldest)
			}
			restored := broker.Start(t, broker.Options{Dir: dir})
			inbox := new(mqtttest.Inbox)
			mqtttest.ResumeAsync(t, restored.TCP, "sleeper", inbox)
			testutil.Eventually(t, "the backlog arrives", func() bool { return int64(inbox.Len()) >= one.acked[0] }, inbox.State)
			for n, d := range inbox.Deliveries() {
				if want := fmt.Sprint(n+1, " "); d.Payload != want {
					t.Fatalf("the session received %q, want %q", d.Payload, want)
				}
			}
			restored.Stop()
			checkNumberedLog(t, dir, one.acked)
		})
	}
}

// numberedLoad publishes numbered messages to load/0, load/1 and so on as fast as the broker
// acknowledges them. The messages to load/0 are small, and the others fill segments.
type numberedLoad struct{ acked [4]atomic.Int64 }

func startNumberedLoad(t *testing.T, addr string) *numberedLoad {
	t.Helper()
	l := new(numberedLoad)
	var publishers sync.WaitGroup
	for p := range l.acked {
		c := mqtttest.ConnectAsync(t, addr, fmt.Sprint("load-", p), new(mqtttest.Inbox))
		window, padding := 16, strings.Repeat("x", 4<<10)
		if p == 0 {
			window, padding = 1, ""
		}
		publishers.Go(func() {
			var inflight []<-chan mqtttest.Result
			for n := 1; t.Context().Err() == nil; n++ {
				m := &mqtt.Publish{Topic: fmt.Append(nil, "load/", p), QoS: 1, Payload: fmt.Append(nil, n, " ", padding)}
				inflight = append(inflight, c.Send(m))
				if len(inflight) < window {
					continue
				}
				if err := mqtttest.Wait(inflight[0], "publish"); err != nil {
					t.Error(err)
					return
				}
				inflight = inflight[1:]
				l.acked[p].Add(1)
			}
		})
	}
	t.Cleanup(publishers.Wait)
	return l
}

// checkNumberedLog checks that each publisher's messages in the log have no gaps, and reach at
// least the given number.
func checkNumberedLog(t *testing.T, dir string, acked [4]int64) {
	t.Helper()
	s, err := local.Open(local.Options{Dir: dir})
	testutil.Must(t, err)
	defer s.Close()
	last := map[string]int64{}
	all := &store.Query{Filters: []string{"load/#"}, Match: func(topic string) bool { return strings.HasPrefix(topic, "load/") }}
	for from := s.Stats().First; from < s.Next(0); {
		recs, next, _, err := s.Read(store.Position{Offset: from}, all, 1<<20)
		testutil.Must(t, err)
		for _, r := range recs {
			number, _, _ := bytes.Cut(r.Payload, []byte(" "))
			n, err := strconv.ParseInt(string(number), 10, 64)
			if before := last[r.Topic]; err != nil || (before != 0 && n != before+1) {
				t.Fatalf("%s: message %s follows %d", r.Topic, number, before)
			}
			last[r.Topic] = n
		}
		from = next
	}
	for p := 1; p < len(acked); p++ {
		if n := last[fmt.Sprint("load/", p)]; n < acked[p] {
			t.Errorf("load/%d ends with message %d, but %d were acknowledged", p, n, acked[p])
		}
	}
}
