package registry

import (
	"encoding/binary"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Request codes of the remoting protocol.
const (
	codeGetBrokerConfig = 26
	codeGetMinOffset    = 31
)

// A first-level topic is re-registered when its note is halfway through the broker's
// fileReservedTime, and immediately when the broker has lost the note.
func TestRegistryIsRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		p.On(func(r *remotingtest.Request) bool {
			if r.Code != codeGetBrokerConfig {
				return false
			}
			r.Reply(0, "", nil, []byte("fileReservedTime=4\n"))
			return true
		})
		s := openNode(t, p.Server.Addr(), nodeOptions{})
		selectedTopic(t, s, "f/x")
		now := time.Now().UnixMilli()
		hour := time.Hour.Milliseconds()
		for _, c := range []struct {
			what    string
			after   int64 // hours
			entries int
		}{
			{"the note is recent", 0, 1},
			{"the note is recent", 1, 1},
			{"the note is past half of the retention", 3, 2},
			{"the note was just rewritten", 3, 2},
		} {
			if s.checkRetention(t.Context(), now+c.after*hour) {
				s.renewFirstTopics(t.Context())
			}
			if n := len(p.Queue(DefaultPrefix.Registry(), 0)); n != c.entries {
				t.Errorf("after %d hours there are %d entries, want %d: %s", c.after, n, c.entries, c.what)
			}
		}
		s.markNotesLost(s.cluster.KnownTopic(DefaultPrefix.Registry()).Queues()[0])
		s.renewFirstTopics(t.Context())
		if n := len(p.Queue(DefaultPrefix.Registry(), 0)); n != 3 {
			t.Errorf("%d entries after the note was lost, want 3", n)
		}
	})
}

// storedMessage returns a message with no body in the broker's storage format
// (MessageDecoder.decode).
func storedMessage(offset, at int64) []byte {
	const magic, size, queueOffset, storeTimestamp = 0xDAA320A7, 91, 20, 56
	b := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, size), magic)
	b = append(b, make([]byte, size-len(b))...)
	binary.BigEndian.PutUint64(b[queueOffset:], uint64(offset))
	binary.BigEndian.PutUint64(b[storeTimestamp:], uint64(at))
	return b
}

// A broker with a nearly full disk deletes messages early, and a broker with access control does
// not reveal its retention. In both cases the retention is derived from the age of the oldest
// message.
func TestRetentionFromOldestMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		s := openNode(t, p.Server.Addr(), nodeOptions{})
		selectedTopic(t, s, "f/x")
		now := time.Now().UnixMilli()
		minute := time.Minute.Milliseconds()
		oldestAt := now - 10*minute
		p.On(func(r *remotingtest.Request) bool {
			switch r.Code {
			case codeGetBrokerConfig:
				r.Reply(remoting.CodeNoPermission, "only administrators are allowed", nil, nil)
			case codeGetMinOffset:
				r.Reply(0, "", map[string]string{"offset": "7"}, nil)
			case testkit.CodePull:
				r.Reply(0, "", map[string]string{"nextBeginOffset": "8", "minOffset": "7", "maxOffset": "8", "suggestWhichBrokerId": "0"},
					storedMessage(7, oldestAt))
			default:
				return false
			}
			return true
		})
		if !s.checkRetention(t.Context(), now) {
			t.Error("no rewrite was triggered")
		}
		expiring := s.RenewalCutoff(s.cluster.Masters()[0])
		if expiring != (view.RefreshCutoff{Before: now - 5*minute, Dropped: oldestAt}) {
			t.Errorf("records older than %v are rewritten, want 5m", time.Duration(now-expiring.Before)*time.Millisecond)
		}
		if s.checkRetention(t.Context(), now+minute) {
			t.Error("another rewrite was triggered one minute later")
		}
	})
}
