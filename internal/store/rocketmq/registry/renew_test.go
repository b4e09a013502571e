package registry

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Codes of requests.
const (
	askConfig = 26
	askMin    = 31
)

// A first level is written to the registry again half way to its end, which the broker's fileReservedTime says, and at once when the broker has lost it.
func TestRegistryIsRenewed(t *testing.T) {
	p := testkit.StartPeer(t)
	p.On(func(r *remotingtest.Request) bool {
		if r.Code != askConfig {
			return false
		}
		r.Reply(0, "", nil, []byte("fileReservedTime=4\n"))
		return true
	})
	s := routedNode(t, p.Server.Addr(), routedOptions{})
	placedAt(t, s, "f/x")
	now := time.Now().UnixMilli()
	hour := time.Hour.Milliseconds()
	for _, c := range []struct {
		what    string
		after   int64 // hours
		entries int
	}{
		{"it is young", 0, 1}, {"it is young", 1, 1}, {"it is as old as half of what is kept", 3, 2}, {"it was written again a moment ago", 3, 2},
	} {
		if s.checkRetention(t.Context(), now+c.after*hour) {
			s.renewFirstLevels(t.Context())
		}
		if n := len(p.Queue(DefaultPrefix.Registry(), 0)); n != c.entries {
			t.Errorf("after %d hours there are %d entries, want %d: %s", c.after, n, c.entries, c.what)
		}
	}
	s.noteLost(s.cluster.KnownTopic(DefaultPrefix.Registry()).Queues()[0])
	s.renewFirstLevels(t.Context())
	if n := len(p.Queue(DefaultPrefix.Registry(), 0)); n != 3 {
		t.Errorf("%d entries, want 3: it was lost", n)
	}
}

// storedMessage is a message without body as brokers store it (MessageDecoder.decode).
func storedMessage(offset, at int64) []byte {
	const magic, size, queueOffset, storeTimestamp = 0xDAA320A7, 91, 20, 56
	b := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, size), magic)
	b = append(b, make([]byte, size-len(b))...)
	binary.BigEndian.PutUint64(b[queueOffset:], uint64(offset))
	binary.BigEndian.PutUint64(b[storeTimestamp:], uint64(at))
	return b
}

// A broker whose disk is nearly full drops what is young, and one with access control does not say how long it keeps anything: then where its log begins tells.
func TestRetentionByWhereTheLogBegins(t *testing.T) {
	p := testkit.StartPeer(t)
	s := routedNode(t, p.Server.Addr(), routedOptions{})
	placedAt(t, s, "f/x")
	now := time.Now().UnixMilli()
	minute := time.Minute.Milliseconds()
	begins := now - 10*minute
	p.On(func(r *remotingtest.Request) bool {
		switch r.Code {
		case askConfig:
			r.Reply(remoting.CodeNoPermission, "only administrators may", nil, nil)
		case askMin:
			r.Reply(0, "", map[string]string{"offset": "7"}, nil)
		case testkit.AskPull:
			r.Reply(0, "", map[string]string{"nextBeginOffset": "8", "minOffset": "7", "maxOffset": "8", "suggestWhichBrokerId": "0"}, storedMessage(7, begins))
		default:
			return false
		}
		return true
	})
	if !s.checkRetention(t.Context(), now) {
		t.Error("nothing is to be written again")
	}
	if due := s.DueOn(s.cluster.Masters()[0]); due != (view.Due{Before: now - 5*minute, Dropped: begins}) {
		t.Errorf("what is older than %v is written again, want 5m", time.Duration(now-due.Before)*time.Millisecond)
	}
	if s.checkRetention(t.Context(), now+minute) {
		t.Error("it is written again a minute later")
	}
}
