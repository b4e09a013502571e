package admin

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/version"
)

// Overview summarizes the health and load of the node.
type Overview struct {
	Node       string    `json:"node" doc:"The name of this node."`
	Version    string    `json:"version" doc:"The version of rocketmqtt that this node runs."`
	Started    time.Time `json:"started" doc:"When this node started."`
	Health     string    `json:"health" enum:"well,look,ill" doc:"well: healthy. look: serving clients, but a problem needs attention. ill: not serving clients, or not accepting messages."`
	Problems   []Problem `json:"problems" doc:"The current problems. Each one disappears when its cause does."`
	Store      string    `json:"store" enum:"embedded,rocketmq" doc:"The kind of store."`
	Durability string    `json:"durability" doc:"Describes which failures an acknowledged message survives."`

	Listeners []Listener `json:"listeners" doc:"Where this node serves MQTT clients, the console and the metrics."`

	Clients        int64 `json:"clients" doc:"Clients connected to this node."`
	Sessions       int64 `json:"sessions" doc:"Persistent sessions across all nodes."`
	Offline        int64 `json:"offline" doc:"Persistent sessions whose client is not connected to any node."`
	Subscriptions  int64 `json:"subscriptions" doc:"Subscriptions of connected clients."`
	Retained       int64 `json:"retained" doc:"Retained messages."`
	Behind         int64 `json:"behind" doc:"Clients and shared subscription groups that are catching up from the log."`
	Lag            int64 `json:"lag" doc:"The largest lag among the clients and groups that are catching up, in log records, including records of other topics."`
	Unacknowledged int64 `json:"unacknowledged" doc:"Messages that clients have not acknowledged yet."`

	ConsumerLag int64 `json:"consumerLag,omitempty" doc:"The largest lag of a bridge or webhook. Unlike lag, it includes the messages that one has read but not passed on."`

	RequestsWaiting int64 `json:"requestsWaiting" doc:"Calls to POST /request that are waiting on this node."`
	RequestsRefused int64 `json:"requestsRefused" doc:"Calls to POST /request since startup that failed for lack of memory or file descriptors."`
	ReceiptsDropped int64 `json:"receiptsDropped" doc:"Receipts since startup that the store refused or was too slow for."`

	Rates Rates `json:"rates" doc:"This node's recent traffic."`

	Drain   *Drain         `json:"drain,omitempty" doc:"Present while the node is being drained. It then fails /readyz, which does not affect its health."`
	Cluster *ClusterTotals `json:"cluster,omitempty" doc:"The totals of all nodes. Absent on a standalone broker."`

	load Load
}

// Total returns the load of the whole cluster, or of the standalone broker.
func (o *Overview) Total() Load {
	if o.Cluster != nil {
		return o.Cluster.Load
	}
	return o.load
}

// Listener is a port or a Unix socket that a node serves.
type Listener struct {
	Service  string   `json:"service" enum:"mqtt,console,metrics" doc:"What the listener serves."`
	Name     string   `json:"name,omitempty" doc:"For MQTT: tcp, tls, ws, wss, quic, or the NAME of a listener.NAME key."`
	Protocol string   `json:"protocol" enum:"tcp,tls,ws,wss,quic,http,https" doc:"The protocol that clients connect with."`
	Hosts    []string `json:"hosts,omitempty" doc:"The addresses, names or interfaces to listen on, as configured. * stands for all."`
	Port     int      `json:"port,omitempty" doc:"The port. Absent for a Unix socket."`
	Socket   string   `json:"socket,omitempty" doc:"The path of the Unix socket, if it is one."`
}

// Rates are per-second averages over the last 5 to 15 s.
type Rates struct {
	Seconds          float64 `json:"seconds" doc:"The length of the interval over which the rates are averaged. It ends now."`
	Received         float64 `json:"received" doc:"Messages received from clients per second, including refused ones."`
	Sent             float64 `json:"sent" doc:"Messages sent to clients per second."`
	ReceivedBytes    float64 `json:"receivedBytes" doc:"Bytes per second in MQTT packets of all types."`
	SentBytes        float64 `json:"sentBytes" doc:"Bytes per second in MQTT packets of all types."`
	Connects         float64 `json:"connects" doc:"Connections accepted per second."`
	Refused          float64 `json:"refused" doc:"Connections refused per second."`
	PublishesRefused float64 `json:"publishesRefused" doc:"Publishes refused per second."`
	Dropped          float64 `json:"dropped" doc:"Messages dropped per second, counted once per receiver."`
}

const (
	snapshotMaxAge = time.Second // how long a metrics snapshot is reused
	// minRateInterval is the shortest interval over which a rate is computed. The longest is
	// RecordInterval more.
	minRateInterval = 5 * time.Second
)

// takeSnapshots returns a current snapshot, and an earlier one for computing rates.
func (a *Admin) takeSnapshots() (now, before sample) {
	a.snapshotMu.Lock()
	defer a.snapshotMu.Unlock()
	if at := time.Now(); a.snapshot.s == nil || at.Sub(a.snapshot.at) >= snapshotMaxAge {
		a.snapshot = sample{at: at, s: a.opts.Snapshot()}
	}
	return a.snapshot, a.opts.History.sampleBefore(a.snapshot.at, minRateInterval)
}

// localOverview returns the health and load of the node.
func (a *Admin) localOverview() Overview { return a.overviewOf(a.takeSnapshots()) }

func (a *Admin) overviewOf(now, before sample) Overview {
	started := a.clock().Correct(a.opts.Started)
	o := Overview{Node: a.opts.Node, Version: version.String(), Started: started, Store: "embedded", Problems: a.problems(&now)}
	o.Health, o.Listeners = healthOf(o.Problems), append([]Listener{}, a.opts.Listeners...)
	if now.s == nil {
		return o
	}
	if now.s.OnRocketMQ {
		o.Store = "rocketmq"
	}
	_, o.Durability = a.opts.Durability()
	s := now.s
	o.load = loadOf(&now, &before)
	l := &o.load
	o.Clients, o.Subscriptions, o.Rates = l.Clients, l.Subscriptions, l.Rates
	o.Behind, o.Lag, o.ConsumerLag, o.Unacknowledged = l.Behind, l.Lag, l.ConsumerLag, l.Unacknowledged
	o.Sessions, o.Offline, o.Retained = s.Value("sessions_stored"), s.Value("sessions_offline"), s.RetainedMessages()
	c := a.replies.stats()
	o.RequestsWaiting, o.RequestsRefused, o.ReceiptsDropped = c.RequestsWaiting.Load(), c.RequestsRefused.Load(), c.ReceiptsDropped.Load()
	return o
}

// loadOf returns the load in a sample. It has no rates if before has no snapshot.
func loadOf(now, before *sample) Load {
	s := now.s
	l := Load{
		Clients: s.Value("sessions_connected"), Subscriptions: s.Value("subscriptions"),
		Behind: s.Value("catching_up_sessions"), Lag: s.Value("catch_up_lag_offsets"), Unacknowledged: s.Value("inflight_messages", "out"),
		Consumers: s.Consumers, ConsumerLag: s.ConsumerLag,
	}
	if before.s == nil {
		return l
	}

	rates := map[string]float64{}
	for i := range allSeries {
		rates[allSeries[i].name] = allSeries[i].value(now, before)
	}
	l.Rates = Rates{
		Received: rates["received"], Sent: rates["sent"], ReceivedBytes: rates["receivedBytes"], SentBytes: rates["sentBytes"],
		Connects: rates["connects"], Refused: rates["refused"], PublishesRefused: rates["publishesRefused"], Dropped: rates["dropped"],
		Seconds: secondsBetween(now, before),
	}
	return l
}
