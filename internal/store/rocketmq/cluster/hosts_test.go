package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// hostsOf builds hosts from a space-separated description. Each word is a broker name followed by
// any number of states, joined by dashes. "a" is a healthy host. Other examples are "a-failed",
// "a-dropped:5s", "a-readonly" and "a-gone:20s", where gone means dropped from the route and
// missing from the broker list.
func hostsOf(now time.Time, words string) []*host {
	var hosts []*host
	for word := range strings.FieldsSeq(words) {
		parts := strings.Split(word, "-")
		b := &Broker{Name: parts[0]}
		b.Listed.Store(true)
		h := &host{broker: b, writePerm: true, usable: 2}
		for id := range int32(3) { // The third queue is not writable.
			h.queues = append(h.queues, &Queue{Name: QueueName{Topic: "t", Broker: b.Name, ID: id}, Broker: b})
		}
		for _, is := range parts[1:] {
			what, ago, _ := strings.Cut(is, ":")
			d, _ := time.ParseDuration(ago)
			switch what {
			case "failed":
				b.update((*judge).failOver)
			case "readonly":
				h.writePerm = false
			case "dropped":
				h.droppedAt = now.Add(-d)
			case "gone":
				h.droppedAt = now.Add(-d)
				b.Listed.Store(false)
			default:
				panic(what)
			}
		}
		hosts = append(hosts, h)
	}
	return hosts
}

func TestWritable(t *testing.T) {
	now := time.Now()
	for _, c := range []struct{ hosts, want string }{
		{"", ""},
		{"a", "a"},
		{"a b", "a b"},
		{"a b-readonly", "a"},
		{"a-readonly", ""},
		// A broker that is dropped from the route keeps its MQTT topics for QueueFailover, and then
		// loses them.
		{"a b-dropped:5s", "a b"},
		{"a b-gone:5s", "a b"},
		{"a b-gone:10s", "a"},
		{"a b-dropped:10s", "a"},
		// With no alternative, publishes keep waiting, unless the broker is running without the
		// topic.
		{"a-gone:10m", "a"},
		{"a-gone:10m b-gone:20m", "a b"},
		{"a-dropped:10s", ""},
		{"a-dropped:5s", "a"},
		{"a-gone:10m b-dropped:10m", "a"},
		{"a-gone:10m-readonly", ""},
		// A failed broker is used only if there is no better one.
		{"a-failed b", "b"},
		{"a-failed", "a"},
		{"a-failed b-failed", "a b"},
		{"a-failed b-readonly", "a"},
		{"a-failed b-gone:20s", "a"},
		{"a-failed b-gone:5s", "b"},
		{"a-gone:5s-failed b", "b"},
	} {
		var want []string
		for name := range strings.FieldsSeq(c.want) {
			want = append(want, "t/"+name+"/0", "t/"+name+"/1")
		}
		var got []string
		for _, q := range writable(hostsOf(now, c.hosts), now, 10*time.Second) {
			got = append(got, q.Name.String())
		}
		if !slices.Equal(got, want) {
			t.Errorf("writable(%q) = %v, want %v", c.hosts, got, want)
		}
	}
}

func routeOf(queues ...remoting.QueueData) remoting.Route {
	r := remoting.Route{Queues: queues}
	for _, q := range queues {
		r.Brokers = append(r.Brokers, remoting.Broker{Cluster: "c", Name: q.Broker, Addrs: map[int64]string{0: q.Broker + ":1"}})
	}
	return r
}

const readWrite = remoting.PermRead | remoting.PermWrite

// Queues are never forgotten, new queues are reported as a change, and queues are sorted by name
// regardless of their order in the route.
func TestApplyRoutes(t *testing.T) {
	s := New(Options{Context: t.Context(), QueueFailover: 10 * time.Second})
	r := s.HoldTopic("t", false)
	defer s.ReleaseTopic(r)
	steps := []struct {
		name     string
		route    remoting.Route
		changed  bool
		all      int
		writable int
	}{
		{
			"two brokers", routeOf(remoting.QueueData{Broker: "b", ReadQueues: 2, WriteQueues: 2, Perm: readWrite},
				remoting.QueueData{Broker: "a", ReadQueues: 2, WriteQueues: 2, Perm: readWrite}), true, 4, 4,
		},
		{
			"same brokers in a different order", routeOf(remoting.QueueData{Broker: "a", ReadQueues: 2, WriteQueues: 2, Perm: readWrite},
				remoting.QueueData{Broker: "b", ReadQueues: 2, WriteQueues: 2, Perm: readWrite}), false, 4, 4,
		},
		{"b is dropped", routeOf(remoting.QueueData{Broker: "a", ReadQueues: 2, WriteQueues: 2, Perm: readWrite}), false, 4, 4},
		{"more queues on a", routeOf(remoting.QueueData{Broker: "a", ReadQueues: 4, WriteQueues: 3, Perm: readWrite}), true, 6, 5},
		{
			"fewer writable queues on a", routeOf(remoting.QueueData{Broker: "a", ReadQueues: 4, WriteQueues: 1, Perm: readWrite}),
			false, 6, 3,
		},
		{"a is read-only", routeOf(remoting.QueueData{Broker: "a", ReadQueues: 4, WriteQueues: 4, Perm: remoting.PermRead}), false, 6, 2},
		{"all are dropped", remoting.Route{}, false, 6, 2},
		{"a is back", routeOf(remoting.QueueData{Broker: "a", ReadQueues: 4, WriteQueues: 4, Perm: readWrite}), true, 6, 6},
	}
	for _, c := range steps {
		changed, err := s.applyRouteLocked(r, c.route)
		if err != nil || changed != c.changed || len(r.Queues()) != c.all || len(r.Writable()) != c.writable {
			t.Errorf("%s: changed %t, %d queues, %d writable, %v; want %t, %d, %d",
				c.name, changed, len(r.Queues()), len(r.Writable()), err, c.changed, c.all, c.writable)
		}
		if !slices.IsSortedFunc(r.Queues(), func(a, b *Queue) int {
			if a.Name.isBefore(b.Name) {
				return -1
			}
			return 1
		}) {
			t.Errorf("%s: queues are not in order", c.name)
		}
	}
	if s.KnownTopic("t") != r {
		t.Error("the topic is not known")
	}
	for _, q := range r.Queues() {
		if s.FindQueue(q.Key) != q {
			t.Errorf("%v is not found by its key", q.Name)
		}
	}
	if addr := s.BrokerNamed("b").Addr(); addr != "b:1" {
		t.Errorf("the dropped broker has the address %q", addr)
	}
}

// A broker without a master counts as dropped from the route, even if its slave is still listed.
func TestRouteWithoutMaster(t *testing.T) {
	s := New(Options{Context: t.Context(), QueueFailover: 10 * time.Second})
	r := s.HoldTopic("t", false)
	defer s.ReleaseTopic(r)
	route := routeOf(remoting.QueueData{Broker: "a", ReadQueues: 1, WriteQueues: 1, Perm: readWrite})
	route.Brokers[0].Addrs = map[int64]string{1: "slave:1"}
	if _, err := s.applyRouteLocked(r, route); err != nil {
		t.Fatal(err)
	}
	if r.hosts[0].droppedAt.IsZero() || r.hosts[0].broker.Addr() != "" {
		t.Errorf("a broker without a master: %+v, address %q", r.hosts[0], r.hosts[0].broker.Addr())
	}
}

// With queueFailover=never, a node that starts during an outage leaves the absent broker its share
// of the MQTT topics, unless the broker was replaced or turns out not to have the topic.
func TestAbsentBrokerKeepsItsTopics(t *testing.T) {
	s := New(Options{Context: t.Context(), NeverFailOver: true, ReplacedBrokers: map[string]string{"c": "a"}})
	b, r := s.BrokerNamed("b"), s.HoldTopic("t", false)
	defer s.ReleaseTopic(r)
	for _, want := range []int{4, 2} {
		_, err := s.applyRouteLocked(r, routeOf(remoting.QueueData{Broker: "a", ReadQueues: 2, WriteQueues: 2, Perm: readWrite}))
		if err != nil || len(r.Writable()) != want {
			t.Errorf("%d writable queues, error %v; want %d", len(r.Writable()), err, want)
		}
		b.Listed.Store(true)
	}
}
