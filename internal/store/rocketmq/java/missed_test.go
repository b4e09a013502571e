package java_test

import (
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/storekit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
)

// lmqEntry is an LMQ entry, which refers to a message in a queue of a topic.
type lmqEntry struct {
	topic  string
	queue  uint32
	offset int
	name   string // the MQTT topic; t1/a if empty
}

// lmqBroker handles the LMQ requests of a fake broker.
type lmqBroker struct {
	mu      sync.Mutex
	offsets map[string]int64 // keyed by consumer group and LMQ
	entries map[string][]lmqEntry
	min     int
	fails   bool
	asked   []string // the offset queries received
	pulls   int
}

func (l *lmqBroker) handle(r *remotingtest.Request) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	lmq := r.Fields["topic"]
	switch {
	case r.Code == 14: // QUERY_CONSUMER_OFFSET
		l.asked = append(l.asked, r.Fields["consumerGroup"]+" "+lmq)
		at, ok := l.offsets[r.Fields["consumerGroup"]+" "+lmq]
		switch {
		case l.fails:
			r.Reply(1, "broken", nil, nil)
		case !ok:
			r.Reply(22, "not found", nil, nil)
		default:
			r.Reply(0, "", map[string]string{"offset": strconv.FormatInt(at, 10)}, nil)
		}
		return true
	case r.Code == 11 && strings.HasPrefix(lmq, codec.LMQPrefix):
		l.pull(r, l.entries[lmq])
		return true
	}
	return false
}

func (l *lmqBroker) pull(r *remotingtest.Request, entries []lmqEntry) {
	l.pulls++
	at, _ := strconv.Atoi(r.Fields["queueOffset"])
	limit, _ := strconv.Atoi(r.Fields["maxMsgNums"])
	code, next := int32(19), at
	var body []byte
	switch {
	case at < l.min || at > len(entries):
		code, next = 21, len(entries)
	case at < len(entries):
		code = 0
		for i, e := range entries[at:min(at+limit, len(entries))] {
			from := len(body)
			body = testkit.AppendStored(body, e.topic, e.offset, 0,
				message.BatchEntry{Body: []byte("x"), Properties: []byte(codec.PropTopic + "\x01" + cmp.Or(e.name, "t1/a") + "\x02")})
			binary.BigEndian.PutUint32(body[from+12:], e.queue)
			binary.BigEndian.PutUint64(body[from+56:], uint64(1000+at+i)) // store time
			next++
		}
	}
	r.Reply(code, "", map[string]string{
		"nextBeginOffset": strconv.Itoa(next), "minOffset": strconv.Itoa(l.min), "maxOffset": strconv.Itoa(len(entries)),
		"suggestWhichBrokerId": "0",
	}, body)
}

// openWithLMQs opens a store that has the static topic t1, on a single broker whose LMQs are served
// by l.
func openWithLMQs(t *testing.T, l *lmqBroker, o rocketmq.Options, version string) *storekit.Store {
	f := testkit.StartFakeCluster(t, 1, "t1", "t2")
	f.Version = version
	f.Brokers[0].Hook = l.handle
	o.StaticFirstTopics = append(o.StaticFirstTopics, "t1")
	return storekit.Open(t, f, o)
}

// missed returns the result of FindMissed as a map from queue ID to offset.
func missed(s *storekit.Store, client, filter string) map[uint32]int64 {
	found := map[uint32]int64{}
	for _, p := range s.Java().FindMissed(client, filter) {
		if place, known := s.Locate(p); known {
			found[uint32(place.Queue)] = p.Offset
		}
	}
	return found
}

// In each queue, the first missed message is that queue's first LMQ entry at or after the client's
// offset.
func TestMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &lmqBroker{
			min: 2,
			entries: map[string][]lmqEntry{
				"%LMQ%t1%a%": {
					{}, {}, {"t1", 0, 5, ""}, {"t1", 2, 9, ""}, {"t1", 0, 6, ""}, {"t2", 1, 1, ""}, {"t1", 1, 3, ""}, {"t1", 2, 10, ""},
				},
				"%LMQ%%p2p%c%": {{}, {}, {"t1", 3, 4, ""}},
			},
		}
		l.offsets = map[string]int64{
			"%LMQ%c %LMQ%t1%a%": 4, "%LMQ%c %LMQ%%p2p%c%": 2,
			"%LMQ%all %LMQ%t1%a%": 8, "%LMQ%expired %LMQ%t1%a%": 1, "%LMQ%restarted %LMQ%t1%a%": 99, "%LMQ%zero %LMQ%t1%a%": 0,
			"%LMQ%initial %LMQ%t1%a%": math.MaxInt64, "%LMQ%gone %LMQ%t1%b%": 7,
		}
		s := openWithLMQs(t, l, rocketmq.Options{}, "V5_4_0")
		for _, c := range []struct {
			client, filter string
			want           map[uint32]int64
		}{
			{"c", "t1/a", map[uint32]int64{0: 6, 1: 3, 2: 10}},
			{"c", "t1/a/", map[uint32]int64{0: 6, 1: 3, 2: 10}},
			{"c", store.P2P, map[uint32]int64{3: 4}},
			{"all", "t1/a", nil},
			{"none", "t1/a", nil},
			{"initial", "t1/a", nil},
			{"gone", "t1/b", nil},
			{"expired", "t1/a", map[uint32]int64{0: 5, 1: 3, 2: 9}},
			{"restarted", "t1/a", map[uint32]int64{0: 5, 1: 3, 2: 9}},
			{"zero", "t1/a", map[uint32]int64{0: 5, 1: 3, 2: 9}},
		} {
			if got := missed(s, c.client, c.filter); !maps.Equal(got, c.want) {
				t.Errorf("%s %s: %v, want %v", c.client, c.filter, got, c.want)
			}
		}
	})
}

// Brokers of version 5.1 lose LMQ entries, so the client resumes at the store time of the last
// entry that it received, whether or not the LMQ lists any later messages.
func TestMissedEntriesThatWereLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for version, want := range map[string]map[uint32]int64{"V5_1_4": {0: 2, 1: 1, 2: 0, 3: 0}, "V5_4_0": {0: 4}} {
			l := &lmqBroker{
				entries: map[string][]lmqEntry{"%LMQ%t1%a%": {{topic: "t1"}, {topic: "t1", offset: 1}, {topic: "t1", offset: 4}}},
				offsets: map[string]int64{"%LMQ%c %LMQ%t1%a%": 2},
			}
			f := testkit.StartFakeCluster(t, 1, "t1")
			f.Version, f.Brokers[0].Hook = version, l.handle
			for i := range int64(6) {
				f.Brokers[0].Log["t1/0"] = append(f.Brokers[0].Log["t1/0"], testkit.Sent{At: 1000 + i})
			}
			f.Brokers[0].Log["t1/1"] = []testkit.Sent{{At: 999}, {At: 1002}}
			s := storekit.Open(t, f, rocketmq.Options{Java: java.Settings{Dispatch: java.Always}, StaticFirstTopics: []string{"t1"}})
			if got := missed(s, "c", "t1/a"); !maps.Equal(got, want) {
				t.Errorf("%s: %v, want %v", version, got, want)
			}
		}
	})
}

// The number of LMQ entries read is bounded. Queues that do not appear among them are searched by
// time.
func TestMissedHasALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// All entries except the last are in queue 1.
		many := make([]lmqEntry, 3*java.MaxMissedEntries)
		for i := range many {
			many[i] = lmqEntry{"t1", 1, i, ""}
		}
		many[len(many)-1] = lmqEntry{"t1", 3, 7, ""}
		l := &lmqBroker{entries: map[string][]lmqEntry{"%LMQ%t1%#%": many}, offsets: map[string]int64{"%LMQ%c %LMQ%t1%#%": 2}}
		s := openWithLMQs(t, l, rocketmq.Options{}, "V5_4_0")
		// The fake broker returns offset 0 for every search by time.
		if got, want := missed(s, "c", "t1/#"), map[uint32]int64{0: 0, 1: 2, 2: 0, 3: 0}; !maps.Equal(got, want) {
			t.Errorf("%v, want %v", got, want)
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.pulls != java.MaxMissedEntries/java.LMQPageSize {
			t.Errorf("%d pulls, want %d", l.pulls, java.MaxMissedEntries/java.LMQPageSize)
		}
	})
}

// If a broker reports a missing offset as 0, offset 0 is treated as missing, so that a new client
// does not receive the backlog.
func TestMissedZero(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, version := range []string{"V4_9_7", ""} {
			l := &lmqBroker{
				entries: map[string][]lmqEntry{"%LMQ%t1%a%": {{"t1", 0, 0, ""}}}, offsets: map[string]int64{"%LMQ%c %LMQ%t1%a%": 0},
			}
			if got := missed(openWithLMQs(t, l, rocketmq.Options{}, version), "c", "t1/a"); len(got) > 0 {
				t.Errorf("version %q: %v", version, got)
			}
		}
	})
}

// No request is sent for unsafe names, for filters that Java proxies do not accept, or with
// lmqDispatch=never.
func TestMissedSendsNoRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &lmqBroker{}
		s := openWithLMQs(t, l, rocketmq.Options{}, "V5_4_0")
		for _, c := range [][2]string{
			{"c", "t1/a,b"},
			{"c", "t1/\x01"},
			{"c", "t1/" + strings.Repeat("x", 300)},
			{"c", "#"},
			{"c", "+/a"},
			{"a,b", "t1/a"},
			{"a\nb", "t1/a"},
			{strings.Repeat("x", 300), "t1/a"},
			{strings.Repeat("x", 246), store.P2P},
		} {
			if got := s.Java().FindMissed(c[0], c[1]); got != nil {
				t.Errorf("%q: %v", c, got)
			}
		}
		never := openWithLMQs(t, l, rocketmq.Options{Java: java.Settings{Dispatch: java.Never}}, "V5_4_0")
		never.Java().FindMissed("c", "t1/a")
		l.mu.Lock()
		defer l.mu.Unlock()
		if len(l.asked) > 0 {
			t.Errorf("unexpected offset requests %q", l.asked)
		}
	})
}

// A broker whose request failed is not queried again for a while.
func TestMissedBrokerDoesNotAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &lmqBroker{fails: true}
		s := openWithLMQs(t, l, rocketmq.Options{}, "V5_4_0")
		for range 3 {
			if got := s.Java().FindMissed("c", "t1/a"); got != nil {
				t.Error(got)
			}
		}
		l.mu.Lock()
		if len(l.asked) != 1 {
			t.Errorf("the broker was queried %d times, want 1", len(l.asked))
		}
		l.mu.Unlock()
	})
}

// Each broker is searched using its own offset and its own LMQ.
func TestMissedOnEachBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 2, "t1")
		f.Version = "V5_4_0"
		for i, b := range f.Brokers {
			l := &lmqBroker{
				entries: map[string][]lmqEntry{"%LMQ%t1%a%": {{"t1", 0, 10 + i, ""}, {"t1", 0, 20 + i, ""}}},
				offsets: map[string]int64{"%LMQ%c %LMQ%t1%a%": int64(i)},
			}
			b.Hook = l.handle
		}
		s := storekit.Open(t, f, rocketmq.Options{StaticFirstTopics: []string{"t1"}})
		got := s.Java().FindMissed("c", "t1/a")
		slices.SortFunc(got, func(a, b store.Position) int { return cmp.Compare(a.Offset, b.Offset) })
		want := []store.Position{
			{Queue: cluster.QueueName{Topic: "t1", Broker: "broker-a", ID: 0}.Key(), Offset: 10},
			{Queue: cluster.QueueName{Topic: "t1", Broker: "broker-b", ID: 0}.Key(), Offset: 21},
		}
		if !slices.Equal(got, want) {
			t.Errorf("%v, want %v", got, want)
		}
	})
}

// A client's unacknowledged messages are found in its retry LMQ, up to a limit. Get returns them,
// but Read does not, so no other client receives them.
func TestUnacknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var entries []lmqEntry
		for i := range 2 + java.MaxRetries + 5 {
			entries = append(entries, lmqEntry{"retry", uint32(i % 4), i / 4, ""})
		}
		l := &lmqBroker{entries: map[string][]lmqEntry{"%LMQ%%retry%c%": entries}, offsets: map[string]int64{"%LMQ%c %LMQ%%retry%c%": 2}}
		f := testkit.StartFakeCluster(t, 1, "t1", "retry")
		f.Version, f.Brokers[0].Hook = "V5_4_0", l.handle
		for q := range 4 { // Fill the queues of the retry topic.
			entry := message.BatchEntry{
				Body:       []byte(strconv.Itoa(q)),
				Properties: []byte(codec.PropDispatch + "\x01%LMQ%%retry%c%\x02" + codec.PropTopic + "\x01t1/a\x02"),
			}
			f.Brokers[0].Log["retry/"+strconv.Itoa(q)] = []testkit.Sent{{Raw: entry}, {Raw: entry}}
		}
		if got := storekit.Open(t, f, rocketmq.Options{}).Java().FindUnacknowledged("c"); got != nil {
			t.Errorf("without RetryTopic: %v", got)
		}
		s := storekit.Open(t, f, rocketmq.Options{Java: java.Settings{RetryTopic: "retry"}})
		if got := s.Java().FindUnacknowledged("other"); got != nil {
			t.Errorf("another client: %v", got)
		}
		got := s.Java().FindUnacknowledged("c")
		if len(got) != java.MaxRetries {
			t.Fatalf("got %d positions, want %d", len(got), java.MaxRetries)
		}
		for i, p := range got {
			n := i + 2
			if want := (store.Position{
				Queue: cluster.QueueName{Topic: "retry", Broker: "broker-a", ID: int32(n % 4)}.Key(), Offset: int64(n / 4),
			}); p != want {
				t.Fatalf("message %d is at %v, want %v", i, p, want)
			}
		}
		rec, err := s.Get(got[0])
		if err != nil || rec.Topic != "t1/a" || string(rec.Payload) != "2" {
			t.Errorf("%+v, %v", rec, err)
		}
		recs, next, _, err := s.Read(store.Position{Queue: got[0].Queue},
			&store.Query{Filters: []string{"retry/#", "#"}, Match: func(string) bool { return true }}, 1000)
		if err != nil || len(recs) > 0 || next != 2 {
			t.Errorf("Read: %v, %d, %v", recs, next, err)
		}
	})
}
