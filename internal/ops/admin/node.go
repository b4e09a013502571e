package admin

import (
	"cmp"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
)

// Node is one of the nodes that share the store.
type Node struct {
	Name string     `json:"name" doc:"The name of this node, or the numeric ID of another node."`
	ID   string     `json:"id,omitempty" doc:"The node's ID. It changes at a restart, and when the node returns after being dead or impaired. Absent on a standalone broker."`
	Self bool       `json:"self" doc:"True for the node that answered the request."`
	Seen *time.Time `json:"seen,omitempty" doc:"When this node last read a heartbeat of the other node."`

	NodeName  string     `json:"nodeName,omitempty" doc:"The node's name, which other nodes may have too. Absent if it is not known."`
	State     NodeState  `json:"state,omitempty" enum:"running,draining,stopping,impaired,old,silent,dead" doc:"draining: an operator has taken it out of the load balancer. impaired: it leaves its clients to the other nodes. old: its version is too old to answer. silent: it is alive, but its announcements do not arrive. dead: its heartbeats timed out within the last hour. Absent on a standalone broker."`
	Reason    string     `json:"reason,omitempty" doc:"Why the node cannot be asked. For this node, why its knowledge of the others may be out of date."`
	Announced *time.Time `json:"announced,omitempty" doc:"When this node received the other node's last announcement."`
	Stale     bool       `json:"stale,omitempty" doc:"The load and the problems are no longer current, and are not in the totals."`
	NodeReport

	Comparison *Comparison `json:"comparison,omitempty" doc:"The settings on which the nodes differ. Present only for the node that answered, and only in a cluster."`
}

// Ref identifies a node of a cluster.
func (n *Node) Ref() NodeRef { return NodeRef{ID: n.ID, Name: n.NodeName} }

// ConsoleText says where the node's console is, or returns "" if that is not known.
func (n *Node) ConsoleText() string {
	switch {
	case n.ConsoleLocal:
		return n.Console + " (loopback only)"
	case n.Console == "" && n.Version != "":
		return "off"
	}
	return n.Console
}

// Setting is a configuration key and its effective value.
type Setting struct {
	Key    string `json:"key" doc:"The configuration key."`
	Value  string `json:"value" doc:"Secrets are masked."`
	Source string `json:"source" doc:"Where the value was set, or why it was chosen."`

	RestartRequired bool `json:"restartRequired,omitempty" doc:"A reload found another value, which takes effect at the next restart."`
}

// Settings returns the effective configuration.
func (a *Admin) Settings() []Setting {
	if a.opts.Settings == nil {
		return nil
	}
	return a.opts.Settings()
}

// setting returns the value of a configuration key, or "" if there is no such key.
func (a *Admin) setting(key string) string {
	for _, s := range a.Settings() {
		if s.Key == key {
			return s.Value
		}
	}
	return ""
}

func (a *Admin) isInMemory() bool {
	return a.cluster.IsStandalone() && a.setting("persistence") == "false"
}

// volatilityNotes warns if the broker loses what the operator is adding, such as "bans". Most
// mosquitto.conf files turn persistence off by not mentioning it.
func (a *Admin) volatilityNotes(what string) []string {
	if !a.isInMemory() {
		return nil
	}
	return []string{"This broker keeps its " + what + " only in memory, and loses them when it restarts. " +
		"To keep them, turn on the setting persistence, restart the broker, and add them again."}
}

// Storage describes the message store.
type Storage struct {
	Kind       string   `json:"kind" enum:"embedded,rocketmq" doc:"The kind of store."`
	Durability string   `json:"durability" doc:"Describes which failures an acknowledged message survives."`
	PowerLoss  bool     `json:"survivesPowerLoss" doc:"Whether an acknowledged message survives a power loss."`
	Log        *Log     `json:"log,omitempty" doc:"The embedded log."`
	Brokers    []Broker `json:"brokers,omitempty" doc:"The RocketMQ brokers."`
	Refused    int64    `json:"refused" doc:"Messages that the store has refused since startup."`
	Resent     int64    `json:"resent" doc:"Requests to RocketMQ that were resent since startup."`

	Coverage *NodeCoverage `json:"coverage,omitempty" doc:"The node whose view and counts these are. Absent on a standalone broker."`
}

// Log describes the embedded log.
type Log struct {
	Messages    int64     `json:"records" doc:"Records in the log, both messages and session changes."`
	Bytes       int64     `json:"bytes" doc:"The size of the log."`
	Oldest      time.Time `json:"oldest" doc:"The log holds every record since this time."`
	Trimmed     bool      `json:"trimmed" doc:"Older records have been deleted. If false, the log still begins with its first record."`
	Kept        int64     `json:"kept" doc:"Messages from the deleted part of the log that are kept because they are pending for a session."`
	InMemory    bool      `json:"inMemory,omitempty" doc:"True with persistence=false."`
	DiskFree    int64     `json:"diskFree" doc:"Free disk space in bytes. With inMemory, the free part of maxMemoryStoreBytes."`
	DiskReserve int64     `json:"diskReserve" doc:"Publishes are refused if fewer bytes than this are free."`
	Full        bool      `json:"full" doc:"Publishes are being refused for lack of space."`
	Wait        float64   `json:"wait" doc:"The average time until a publish is acknowledged, in seconds. It covers the last 5 to 15 s or, if nothing was written in that time, the time since startup."`
	Retained    int64     `json:"retained" doc:"The number of retained messages."`
}

// IsFreeSpaceKnown is false if the file system reports no size, or the store does not check it.
func (l *Log) IsFreeSpaceKnown() bool { return l.Full || l.DiskFree > 0 || l.DiskReserve > 0 }

// Broker describes a RocketMQ broker.
type Broker struct {
	Name    string `json:"name" doc:"The name of the RocketMQ broker."`
	Address string `json:"address" doc:"The broker's host and port."`
	State   string `json:"state" enum:"takes messages,away,disk full" doc:"takes messages: available. away: unavailable. disk full: it refuses messages for lack of space."`
}

// localStorage returns the state of the message store.
func (a *Admin) localStorage() Storage {
	now, before := a.takeSnapshots()
	st := Storage{Kind: "embedded"}
	st.PowerLoss, st.Durability = a.opts.Durability()
	if !a.cluster.IsStandalone() {
		st.Kind, st.Brokers = "rocketmq", a.opts.Cluster.Brokers()
	}
	if now.s == nil {
		return st
	}
	st.Refused = now.s.Value("publishes_refused_total", "failed") + now.s.Value("publishes_refused_total", "full")
	st.Resent = now.s.Value("rocketmq_resends_total")
	if now.s.Store != nil {
		st.Log = logOf(now.s)
		st.Log.InMemory = a.isInMemory()
		st.Log.Wait = syncSeconds(now.s, before.s)
		if st.Log.Wait == 0 {
			st.Log.Wait = syncSeconds(now.s, nil)
		}
	}
	return st
}

func logOf(snapshot *metrics.Snapshot) *Log {
	s := snapshot.Store
	return &Log{
		Messages: s.Next - s.First, Bytes: s.LogBytes, Oldest: s.Oldest, DiskFree: s.DiskFree, DiskReserve: s.DiskReserve,
		Trimmed: s.First > 0, Kept: s.Kept, Full: s.Full, Retained: s.Retained,
	}
}

// Queue describes a RocketMQ queue that this node reads.
type Queue struct {
	Topic  string `json:"topic" doc:"The RocketMQ topic, which is named after the first-level topic of its messages."`
	Broker string `json:"broker" doc:"The name of the RocketMQ broker that has the queue."`
	Queue  int    `json:"queue" doc:"The ID of the queue on that broker."`
	Offset int64  `json:"offset" doc:"The offset up to which the node has read."`
}

// localQueues returns up to limit queues of a RocketMQ topic, or of all topics if topic is empty.
func (a *Admin) localQueues(topic string, limit int) []Queue {
	out := []Queue{}
	if a.cluster.IsStandalone() {
		return out
	}
	for _, q := range a.opts.Cluster.Queues() {
		if topic == "" || q.Topic == topic {
			out = append(out, q)
		}
	}
	slices.SortFunc(out, func(a, b Queue) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Broker, b.Broker), cmp.Compare(a.Queue, b.Queue))
	})
	return out[:min(len(out), limit)]
}
