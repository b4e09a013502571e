package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// Bridge describes an outgoing bridge as one node sees it. Its counters start with the process.
type Bridge struct {
	Name     string    `json:"name" doc:"The NAME in the bridge.NAME keys, or webhook/NAME for a webhook."`
	Webhook  bool      `json:"webhook,omitempty" doc:"The remote end is an HTTP server; see docs/guides/webhooks.md."`
	State    string    `json:"state" enum:"connecting,connected,stalled,disconnected,idle,stopped,standby" doc:"See docs/guides/bridges.md."`
	Since    time.Time `json:"since" doc:"When the state last changed."`
	Error    string    `json:"error,omitempty" doc:"Why the bridge is disconnected or stopped."`
	Response string    `json:"response,omitempty" doc:"The beginning of the error response from a webhook's server. It may quote a payload, so only operators get it, in the API and in the console."`
	Address  string    `json:"address" doc:"The address of the current or last connection. It lacks the path and the query of a URL, which may be secret."`
	ClientID string    `json:"clientId" doc:"The client ID on the remote broker."`
	Session  string    `json:"session" doc:"The client ID of the local session, which holds the backlog."`
	Topics   []string  `json:"topics" doc:"The topic rules."`
	Lag      int64     `json:"lag" doc:"An upper bound for the messages to forward. It includes the log records of other topics."`
	Lagging  bool      `json:"lagging" doc:"The bridge is connected, but has been behind for more than a minute."`
	Connects int64     `json:"connects" doc:"Connections that the remote broker accepted."`
	Sent     int64     `json:"sent" doc:"Messages forwarded to the remote broker."`
	Received int64     `json:"received" doc:"Messages forwarded from the remote broker."`
	Dropped  int64     `json:"dropped" doc:"Messages that were not forwarded. The metrics give the reasons."`

	ProtocolVersion string `json:"protocolVersion,omitempty" doc:"The MQTT version of the current or last connection: 3.1, 3.1.1 or 5."`
	Fallback        string `json:"fallback,omitempty" doc:"Why MQTT 5 has failed, if the bridge has fallen back to 3.1.1."`

	Rate           int               `json:"rate,omitempty" doc:"The outgoing messages per second to which the bridge limits itself."`
	SetAside       int               `json:"setAside" doc:"Messages that keep failing. They are kept and retried slowly."`
	OldestSetAside []SetAsideMessage `json:"oldestSetAside,omitempty" doc:"Up to 20 of those messages."`

	NodeID           string `json:"nodeId,omitempty" doc:"In a cluster, the ID of the node that this entry describes or, with the state standby, of the node that runs the bridge."`
	NodeName         string `json:"nodeName,omitempty" doc:"The name of that node, if it is known."`
	ResponseWithheld bool   `json:"responseWithheld,omitempty" doc:"There is a response, but only that node's own API and console show it."`
}

// SetAsideMessage describes a message that a bridge has set aside.
type SetAsideMessage struct {
	Topic  string    `json:"topic" doc:"The local topic."`
	Size   int       `json:"size" doc:"The size of the payload in bytes."`
	Since  time.Time `json:"since" doc:"When it was set aside, or when the bridge was last started."`
	Reason string    `json:"reason" doc:"How the last attempt failed."`
}

// BridgeDiscard is the result of DiscardSetAside.
type BridgeDiscard struct {
	Discarded int `json:"discarded" doc:"The number of messages that were discarded."`
}

// discardLocally is Cluster.DiscardSetAside for a bridge that this node runs.
func (a *Admin) discardLocally(ctx context.Context, name, filter string) (BridgeDiscard, error) {
	done, err := a.discardSetAside(ctx, name, filter)
	a.auditDiscard(ctx, name, filter, done, err)
	return done, err
}

func (a *Admin) auditDiscard(ctx context.Context, name, filter string, done BridgeDiscard, err error) {
	a.audit(ctx, "discard bridge messages", about(fmt.Sprintf("%d of %q with filter %q", done.Discarded, name, filter)), err)
}

func (a *Admin) discardSetAside(ctx context.Context, name, filter string) (BridgeDiscard, error) {
	if filter != "" && !topic.ValidFilter(filter) {
		return BridgeDiscard{}, &Error{
			Kind: Invalid, Title: "invalid topic filter", Detail: fmt.Sprintf("%.100q", filter), Hint: "omit it to select all messages",
		}
	}
	if !slices.ContainsFunc(a.localBridges(), func(b Bridge) bool { return b.Name == name }) {
		return BridgeDiscard{}, &Error{
			Kind: NotFound, Title: "bridge not found", Detail: fmt.Sprintf("this node has no bridge %.100q", name),
			Hint: "GET /api/v1/bridges lists the bridges",
		}
	}
	count, running := a.opts.DiscardSetAside(ctx, name, filter)
	if !running {
		return BridgeDiscard{}, &Error{
			Kind: Conflict, Title: "this node is not running the bridge", Hint: "try again when rocketmqtt bridges shows it running",
		}
	}
	return BridgeDiscard{count}, nil
}

// localBridges lists the bridges that are configured on this node, sorted by name.
func (a *Admin) localBridges() []Bridge {
	all := []Bridge{}
	if a.opts.Bridges != nil {
		all = append(all, a.opts.Bridges()...)
	}
	return all
}
