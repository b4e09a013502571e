package admin

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// ClientState indicates whether a client is connected, and to which node.
type ClientState string

// The states of a client.
const (
	Online    ClientState = "online"    // connected to this node
	Elsewhere ClientState = "elsewhere" // connected to another node
	Offline   ClientState = "away"      // not connected, but has a persistent session
)

// Client describes one client at a point in time.
type Client struct {
	ID    string      `json:"id" doc:"The client ID."`
	User  string      `json:"user,omitempty" doc:"The authenticated user, who owns the session."`
	State ClientState `json:"state" enum:"online,elsewhere,away" doc:"online: connected to this node. elsewhere: connected to another node. away: offline, with a persistent session."`

	NodeID   string        `json:"nodeId,omitempty" doc:"In a cluster, the ID of the node that the client is connected to."`
	NodeName string        `json:"nodeName,omitempty" doc:"The name of that node, if it is known."`
	Coverage *NodeCoverage `json:"coverage,omitempty" doc:"Present if a node that may have the connection gave no answer, so that only the stored session is shown."`

	Connection *Connection `json:"connection,omitempty" doc:"Absent if the client is offline, or if its node gave no answer."`
	Session    *Session    `json:"session,omitempty" doc:"Present only if the session is persistent."`
	Filters    []Filter    `json:"filters" doc:"The client's subscriptions. If its node gave no answer, they are known only if its session is persistent."`
	Bridge     string      `json:"bridge,omitempty" doc:"Present if the session belongs to a bridge or webhook: its state in GET /bridges, or failing if it is connected but some messages fail."`
}

// Node returns the node of a cluster that the client is connected to, or the zero value.
func (c *Client) Node() NodeRef { return NodeRef{ID: c.NodeID, Name: c.NodeName} }

// Connection describes a client's connection.
type Connection struct {
	Address   string    `json:"address" doc:"The client's network address."`
	Listener  string    `json:"listener" doc:"tcp, tls, ws, wss, quic, or the NAME of a listener.NAME key."`
	Protocol  string    `json:"protocol" enum:"MQTT 3.1,MQTT 3.1.1,MQTT 5" doc:"The protocol version."`
	Since     time.Time `json:"since" doc:"When the client connected."`
	KeepAlive int       `json:"keepAlive" doc:"The keep-alive interval in seconds, or 0 if it is disabled."`
	WillTopic string    `json:"willTopic,omitempty" doc:"The topic of the client's will. Absent if it has none."`

	OldCredentials bool `json:"oldCredentials,omitempty" doc:"The client has logged in with a password that a rotation has replaced, or with previousSecretKey. It is disconnected when that password ends."`

	Received       int64 `json:"received" doc:"Messages that the client has published on this connection."`
	Sent           int64 `json:"sent" doc:"Messages sent to the client on this connection."`
	Unacknowledged int   `json:"unacknowledged" doc:"QoS 1 and 2 messages that the client has not acknowledged yet."`
	Window         int   `json:"window" doc:"The maximum number of unacknowledged messages. At this limit, delivery pauses until the client acknowledges one."`
	Full           bool  `json:"full" doc:"The client is reading too slowly, so its QoS 0 messages are dropped and its other messages wait."`
	Behind         bool  `json:"behind" doc:"The client is catching up from the log."`
	Lag            int64 `json:"lag" doc:"How far the client is behind the end of the log, in records, including records of other topics."`
}

// Session describes a persistent session.
type Session struct {
	Created time.Time  `json:"created" doc:"When the session was created."`
	Expires *time.Time `json:"expires,omitempty" doc:"When the session of an offline client expires. Absent if it never does."`
	Expiry  uint32     `json:"expiry" doc:"The session expiry interval in seconds. 4294967295 means that the session never expires."`
}

// Filter describes one subscription of a client.
type Filter struct {
	Filter            string    `json:"filter" doc:"The topic filter as subscribed, including the $share/name/ prefix of a shared subscription."`
	QoS               byte      `json:"qos" doc:"The maximum QoS that was granted."`
	Since             time.Time `json:"since" doc:"When the client subscribed."`
	NoLocal           bool      `json:"noLocal,omitempty" doc:"The client does not receive its own messages."`
	RetainAsPublished bool      `json:"retainAsPublished,omitempty" doc:"Forwarded messages keep their RETAIN flag."`
	Identifier        uint32    `json:"identifier,omitempty" doc:"The MQTT 5 subscription identifier. Absent if there is none."`
	Given             bool      `json:"given,omitempty" doc:"An implicit subscription, made without SUBSCRIBE, to the messages that are addressed to this client."`
	Partly            bool      `json:"partly,omitempty" doc:"The client's permissions let it read only some of the matching topics, or none."`

	// Only reports whether the client may read a topic that matches the filter. It is nil if the
	// client may read all of them, or if its permissions are not known on this node.
	Only func(topic string) bool `json:"-"`
}

// localClient returns what this node knows about a client, whether it is connected to this node,
// connected to another node, or offline.
func (a *Admin) localClient(id string) (*Client, error) {
	one, err := a.findClient(id)
	if err != nil || one.State == Offline || a.cluster.IsStandalone() {
		return one, err
	}

	node := a.cluster.self()
	if one.State == Elsewhere {
		node, _ = a.cluster.ownerOf(id)
	}
	one.NodeID, one.NodeName = node.ID, node.Name
	return one, nil
}

// StateOf returns the state of the client with exactly this ID, or "" if it is not connected and
// has no session. It relies on the store for the other nodes, and does not ask them.
func (a *Admin) StateOf(id string) ClientState {
	if a.opts.Sessions.Client(id) != nil {
		return Online
	}
	one, err := a.findClient(id)
	if err != nil {
		return ""
	}
	return one.State
}

func (a *Admin) findClient(id string) (*Client, error) {
	stored, err := a.opts.Store.Load(id)
	if err != nil {
		return nil, storeError(err)
	}
	one := &Client{ID: id, State: Offline, Filters: []Filter{}, Bridge: a.bridgeConditions()(id)}
	if stored != nil {
		one.fillFromSession(a.clock(), a.opts.Sessions.Stored(stored))
	}
	if c := a.opts.Sessions.Client(id); c != nil {
		if s, is := c.State(); is {
			one.fillFromConnection(a.clock(), &s, c.Filters())
			return one, nil
		}
	}
	if stored == nil {
		return a.clientWithoutSession(one)
	}
	return one, nil
}

// clientWithoutSession completes a client that has neither a stored session nor a connection to
// this node. It may still be connected to another node.
func (a *Admin) clientWithoutSession(one *Client) (*Client, error) {
	if a.cluster.IsStandalone() {
		return nil, errClientNotFound(one.ID)
	}
	info, err := a.lookUpClient(one.ID)
	switch {
	case err != nil:
		return nil, storeError(err)
	case !info.ConnectedElsewhere:
		return nil, errClientNotFound(one.ID)
	}
	one.User, one.State = userOf(info.Principal), Elsewhere
	return one, nil
}

// lookUpClient returns a client's entry in the store's directory, or the zero value.
func (a *Admin) lookUpClient(id string) (store.ClientInfo, error) {
	// An ID sorts before all others that begin with it.
	found, _, err := a.opts.Store.Clients(&store.ClientQuery{Prefix: id, Limit: 1, Deadline: time.Now()})
	if err != nil || len(found) == 0 || found[0].Client != id {
		return store.ClientInfo{}, err
	}
	return found[0], nil
}

func errClientNotFound(id string) *Error {
	return &Error{
		Kind: NotFound, Title: "client not found", Detail: fmt.Sprintf("%.100q is not connected and has no session", id),
		Hint: "client IDs are case-sensitive; the client's events show why it disconnected",
	}
}

// fillFromSession fills in c from its stored session.
func (c *Client) fillFromSession(clock *store.Clock, s *session.Stored) {
	c.User = userOf(s.Principal)
	if s.ConnectedElsewhere {
		c.State = Elsewhere
	}
	c.Session = &Session{Created: clock.ToWall(s.Created), Expiry: s.Expiry}
	if s.ExpiresAt != 0 {
		c.Session.Expires = new(clock.ToWall(s.ExpiresAt))
	}
	if s.Expiry == 0 { // the store only holds the client's will
		c.Session = nil
	}
	for _, sub := range subscriptionsOf(s.Session) {
		c.Filters = append(c.Filters, c.filterOf(clock, &sub, s.Only(sub.Filter)))
	}
	c.sortFilters()
}

// fillFromConnection fills in the details that only the client's own node knows.
func (c *Client) fillFromConnection(clock *store.Clock, s *session.State, filters []session.Filter) {
	c.User, c.State, c.Connection = s.Principal, Online, connectionOf(s)
	if s.Expiry == 0 {
		c.Session = nil
	}
	c.Filters = c.Filters[:0]
	for i := range filters {
		c.Filters = append(c.Filters, c.filterOf(clock, &filters[i].Subscription, filters[i].Only))
	}
	c.sortFilters()
}

func (c *Client) sortFilters() {
	slices.SortFunc(c.Filters, func(a, b Filter) int { return cmp.Compare(a.Filter, b.Filter) })
}

func connectionOf(s *session.State) *Connection {
	return &Connection{
		Address: s.Peer.Addr.String(), Listener: s.Peer.Listener, Protocol: protocolName(s.Version),
		Since: s.Connected, KeepAlive: int(s.KeepAlive / time.Second), WillTopic: s.Will,
		Received: s.Received, Sent: s.Sent, Unacknowledged: s.Unacknowledged, Window: s.Window,
		Full: s.Full, Behind: s.Behind, Lag: s.Lag, OldCredentials: s.OldPassword,
	}
}

func (c *Client) filterOf(clock *store.Clock, s *store.Subscription, only func(string) bool) Filter {
	f := Filter{
		Filter: s.Filter, QoS: s.QoS, Since: clock.ToWall(s.Since), NoLocal: s.NoLocal, RetainAsPublished: s.RetainAsPublished,
		Identifier: s.ID, Partly: only != nil, Only: only,
	}
	if s.Filter == store.P2P {
		f.Filter, f.Given = "+/p2p/"+c.ID+"/#", true
	}
	return f
}

// protocolName returns the display name of an MQTT version.
func protocolName(v mqtt.Version) string {
	switch v {
	case mqtt.V31:
		return "MQTT 3.1"
	case mqtt.V311:
		return "MQTT 3.1.1"
	}
	return "MQTT 5"
}

// storeError wraps a failure of the store in an Error.
func storeError(err error) error {
	if store.IsForeignTopic(err) {
		return errForeignTopic(err)
	}
	return errStoreUnavailable(err)
}

func errForeignTopic(err error) *Error {
	return &Error{Kind: Invalid, Title: "the topic was refused", Detail: err.Error(), Hint: store.ForeignTopicHint}
}

func errStoreUnavailable(err error) *Error {
	return &Error{Kind: Unavailable, Title: "the store is unavailable", Detail: err.Error(), Hint: "try again; /readyz reports the cause"}
}
