package admin

import (
	"cmp"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
)

// Node is one that shares the store.
type Node struct {
	Name string     `json:"name" doc:"Of this node its name, of another one the number by which the others know it."`
	Self bool       `json:"self" doc:"The node that answers."`
	Seen *time.Time `json:"seen,omitempty" doc:"When this node heard of another one last."`
}

// Nodes lists this node and the others that live, as far as it knows.
func (a *Admin) Nodes() []Node {
	all := []Node{{Name: a.opts.Node, Self: true}}
	if a.opts.Others != nil {
		all = append(all, a.opts.Others()...)
	}
	return all
}

// Setting is a key of the configuration with what is in effect.
type Setting struct {
	Key    string `json:"key"`
	Value  string `json:"value" doc:"Secrets are masked."`
	Source string `json:"source" doc:"Where it was set, or why it is so."`
}

// Settings lists the configuration that is in effect.
func (a *Admin) Settings() []Setting { return a.opts.Settings }

// setting is the value of a key; empty: there is no such key.
func (a *Admin) setting(key string) string {
	for _, s := range a.opts.Settings {
		if s.Key == key {
			return s.Value
		}
	}
	return ""
}

// Group is a shared subscription.
type Group struct {
	Name    string   `json:"name" doc:"$share/name/filter"`
	Members []string `json:"members" doc:"Client ids: those that are connected to this node, and those whose session is kept. At most 100."`
	Count   int      `json:"count" doc:"How many members there are."`
	Pending int      `json:"pending" doc:"Messages that members of this node have not acknowledged."`
	Lag     int64    `json:"lag" doc:"Records of the log that the group is behind the end, as far as this node deals with it."`
}

const mostMembers = 100

// Groups lists the shared subscriptions, at most MostListed of them.
func (a *Admin) Groups() ([]Group, error) {
	stored, err := a.opts.Store.Groups()
	if err != nil {
		return nil, storeError(err)
	}
	byName := map[string]*Group{}
	for i := range stored {
		byName[stored[i].Filter] = &Group{Name: stored[i].Filter, Members: stored[i].Members}
	}
	for _, here := range a.opts.Sessions.GroupStates() {
		g := byName[here.Name]
		if g == nil {
			g = &Group{Name: here.Name}
			byName[here.Name] = g
		}
		g.Members = append(g.Members, here.Members...)
		g.Pending, g.Lag = here.Pending, here.Lag
	}
	all := make([]Group, 0, len(byName))
	for _, g := range byName {
		slices.Sort(g.Members)
		g.Members = slices.Compact(g.Members)
		g.Count = len(g.Members)
		g.Members = append([]string{}, g.Members[:min(g.Count, mostMembers)]...)
		all = append(all, *g)
	}
	slices.SortFunc(all, func(a, b Group) int { return cmp.Compare(a.Name, b.Name) })
	return all[:min(len(all), MostListed)], nil
}

// Storage is where the messages are.
type Storage struct {
	Kind       string   `json:"kind" enum:"embedded,rocketmq"`
	Durability string   `json:"durability" doc:"What acknowledged messages survive."`
	PowerLoss  bool     `json:"survivesPowerLoss"`
	Log        *Log     `json:"log,omitempty" doc:"The embedded log."`
	Brokers    []Broker `json:"brokers,omitempty" doc:"The brokers of RocketMQ."`
	Refused    int64    `json:"refused" doc:"Messages that the store did not take since the start."`
	Resent     int64    `json:"resent" doc:"Requests to RocketMQ that had to be sent again since the start."`
}

// Log is the embedded one.
type Log struct {
	Messages    int64     `json:"records" doc:"Records in the log: messages, and changes of sessions."`
	Bytes       int64     `json:"bytes"`
	Oldest      time.Time `json:"oldest" doc:"What is older is deleted."`
	DiskFree    int64     `json:"diskFree" doc:"Bytes that are free on the disk."`
	DiskReserve int64     `json:"diskReserve" doc:"With less free space publishes are refused."`
	Full        bool      `json:"full"`
	Wait        float64   `json:"wait" doc:"Seconds that a publisher waits until its message is durable, lately."`
	Retained    int64     `json:"retained"`
}

// Broker is one of RocketMQ.
type Broker struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	State   string `json:"state" enum:"takes messages,away,disk full"`
}

// Storage says how the store is.
func (a *Admin) Storage() Storage {
	now, before := a.takeSnapshots()
	st := Storage{Kind: "embedded"}
	st.PowerLoss, st.Durability = a.opts.Promise()
	if a.opts.Brokers != nil {
		st.Kind, st.Brokers = "rocketmq", a.opts.Brokers()
	}
	if now.s == nil {
		return st
	}
	st.Refused = now.s.Rejected.Failed + now.s.Rejected.Full
	if now.s.RocketMQ != nil {
		st.Resent = now.s.RocketMQ.Resent
	}
	if log := now.s.Store; log != nil {
		st.Log = logOf(log)
		if st.Log.Wait = syncSeconds(now.s, before.s); st.Log.Wait == 0 {
			st.Log.Wait = log.Append.Average(nil)
		}
	}
	return st
}

func logOf(s *metrics.Store) *Log {
	return &Log{
		Messages: s.NextOffset - s.FirstOffset, Bytes: s.Bytes, Oldest: s.Oldest, DiskFree: s.DiskFree, DiskReserve: s.DiskReserve,
		Full: s.Full, Retained: s.Retained,
	}
}

// Queue is one of RocketMQ that this node reads.
type Queue struct {
	Topic  string `json:"topic" doc:"Of RocketMQ: the first level of the messages in it."`
	Broker string `json:"broker"`
	Queue  int    `json:"queue"`
	Offset int64  `json:"offset" doc:"Where this node has read to."`
}

// Queues lists those of a RocketMQ topic, or of all topics, limit at most.
func (a *Admin) Queues(topic string, limit int) []Queue {
	out := []Queue{}
	if a.opts.Queues == nil {
		return out
	}
	for _, q := range a.opts.Queues() {
		if topic == "" || q.Topic == topic {
			out = append(out, q)
		}
	}
	slices.SortFunc(out, func(a, b Queue) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Broker, b.Broker), cmp.Compare(a.Queue, b.Queue))
	})
	return out[:min(len(out), limit)]
}
