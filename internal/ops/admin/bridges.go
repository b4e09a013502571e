package admin

import "time"

// Bridge describes an outgoing bridge as this node sees it. Its counters start with the process.
type Bridge struct {
	Name     string    `json:"name" doc:"The NAME in the bridge.NAME keys."`
	State    string    `json:"state" enum:"connecting,connected,disconnected,idle,stopped,standby" doc:"standby: another node runs it."`
	Since    time.Time `json:"since" doc:"When the state last changed."`
	Error    string    `json:"error,omitempty" doc:"Why the bridge is disconnected or stopped."`
	Address  string    `json:"address" doc:"The address of the current or last connection."`
	ClientID string    `json:"clientId" doc:"The client ID on the remote broker."`
	Session  string    `json:"session" doc:"The client ID of the local session, which holds the backlog."`
	Topics   []string  `json:"topics" doc:"The topic rules."`
	Lag      int64     `json:"lag" doc:"An upper bound for the messages to forward. It includes the log records of other topics."`
	Lagging  bool      `json:"lagging" doc:"The bridge is connected, but has been behind for more than a minute."`
	Connects int64     `json:"connects" doc:"Connections that the remote broker accepted."`
	Sent     int64     `json:"sent" doc:"Messages forwarded to the remote broker."`
	Received int64     `json:"received" doc:"Messages forwarded from the remote broker."`
	Dropped  int64     `json:"dropped" doc:"Messages that were not forwarded. The metrics give the reasons."`
}

// Bridges lists the bridges that are configured on this node, sorted by name.
func (a *Admin) Bridges() []Bridge {
	all := []Bridge{}
	if a.opts.Bridges != nil {
		all = append(all, a.opts.Bridges()...)
	}
	return all
}
