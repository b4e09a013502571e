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

// ClientState says where a client is.
type ClientState string

// States of clients.
const (
	Online    ClientState = "online"    // connected to this node
	Elsewhere ClientState = "elsewhere" // connected to another node
	Away      ClientState = "away"      // not connected; its session is kept
)

// Client is what is known of one client at one moment.
type Client struct {
	ID    string      `json:"id"`
	User  string      `json:"user,omitempty" doc:"Who logged in; the session is this user's."`
	State ClientState `json:"state" enum:"online,elsewhere,away" doc:"online: connected to this node. elsewhere: connected to another one. away: not connected, its session is kept."`

	Connection *Connection `json:"connection,omitempty" doc:"Only of a client that is online at this node."`
	Session    *Session    `json:"session,omitempty" doc:"Only when the session outlives its connection."`
	Filters    []Filter    `json:"filters" doc:"What the client has subscribed to. Of a client at another node, only when its session is kept."`
}

// Connection is that of a client to this node.
type Connection struct {
	Address   string    `json:"address"`
	Listener  string    `json:"listener" enum:"tcp,tls,ws,wss"`
	Protocol  string    `json:"protocol" enum:"MQTT 3.1,MQTT 3.1.1,MQTT 5"`
	Since     time.Time `json:"since"`
	KeepAlive int       `json:"keepAlive" doc:"Seconds; 0: none."`
	WillTopic string    `json:"willTopic,omitempty"`

	Received       int64 `json:"received" doc:"Messages that the client has published over this connection."`
	Sent           int64 `json:"sent" doc:"Messages that it was sent."`
	Unacknowledged int   `json:"unacknowledged" doc:"Messages of QoS 1 and 2 that it was sent and has not acknowledged."`
	Window         int   `json:"window" doc:"Most unacknowledged messages. When it is reached, the client is sent no more until it acknowledges."`
	Full           bool  `json:"full" doc:"The client reads more slowly than it is sent: QoS 0 messages for it are dropped, others wait."`
	Behind         bool  `json:"behind" doc:"The client catches up from the log."`
	Lag            int64 `json:"lag" doc:"Records of the log that it is behind the end, those of other topics included."`
}

// Session is what outlives a client's connection.
type Session struct {
	Created time.Time  `json:"created"`
	Expires *time.Time `json:"expires,omitempty" doc:"Of a client that is away; without it the session is kept for ever."`
	Expiry  uint32     `json:"expiry" doc:"Seconds that the session outlives its connection; 4294967295: for ever."`
}

// Filter is a subscription of a client.
type Filter struct {
	Filter            string    `json:"filter" doc:"As subscribed, with $share/name/ in front of a shared one."`
	QoS               byte      `json:"qos"`
	Since             time.Time `json:"since"`
	NoLocal           bool      `json:"noLocal,omitempty"`
	RetainAsPublished bool      `json:"retainAsPublished,omitempty"`
	Identifier        uint32    `json:"identifier,omitempty"`
	Given             bool      `json:"given,omitempty" doc:"The client has it without SUBSCRIBE: messages that are addressed to it."`
	Partly            bool      `json:"partly,omitempty" doc:"The client's permissions let it read some of these topics only, or none."`

	// Only says which topics the client may read; nil: all, or not known.
	Only func(topic string) bool `json:"-"`
}

// Client looks at one client, wherever it is connected.
func (a *Admin) Client(id string) (*Client, error) {
	stored, err := a.opts.Store.Load(id)
	if err != nil {
		return nil, storeError(err)
	}
	one := &Client{ID: id, State: Away, Filters: []Filter{}}
	if stored != nil {
		one.fillFromSession(stored)
	}
	if c := a.opts.Sessions.Client(id); c != nil {
		if s, is := c.State(); is {
			one.connected(&s, c.Filters())
			return one, nil
		}
	}
	if stored == nil {
		return nil, noClient(id)
	}
	return one, nil
}

func noClient(id string) *Error {
	return &Error{
		Kind: NotFound, Title: "there is no such client", Detail: fmt.Sprintf("%.100q is not connected and has no session", id),
		Hint: "client ids are case-sensitive; the events of a client tell why it left",
	}
}

// fillFromSession describes the client by its stored session.
func (c *Client) fillFromSession(s *store.Session) {
	c.User = s.Principal
	if s.Served {
		c.State = Elsewhere
	}
	c.Session = &Session{Created: time.UnixMilli(s.Created), Expiry: s.Expiry}
	if s.ExpiresAt != 0 {
		c.Session.Expires = new(time.UnixMilli(s.ExpiresAt))
	}
	for i := range s.Subscriptions {
		c.Filters = append(c.Filters, c.filterOf(&s.Subscriptions[i], nil))
	}
	c.sortFilters()
}

// connected fills in what only the node knows that serves the client.
func (c *Client) connected(s *session.State, filters []session.Filter) {
	c.User, c.State, c.Connection = s.Principal, Online, connectionOf(s)
	if s.Expiry == 0 {
		c.Session = nil
	}
	c.Filters = c.Filters[:0]
	for i := range filters {
		c.Filters = append(c.Filters, c.filterOf(&filters[i].Subscription, filters[i].Only))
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
		Full: s.Full, Behind: s.Behind, Lag: s.Lag,
	}
}

func (c *Client) filterOf(s *store.Subscription, only func(string) bool) Filter {
	f := Filter{
		Filter: s.Filter, QoS: s.QoS, Since: time.UnixMilli(s.Since), NoLocal: s.NoLocal, RetainAsPublished: s.RetainAsPublished,
		Identifier: s.ID, Partly: only != nil, Only: only,
	}
	if s.Filter == store.P2P {
		f.Filter, f.Given = "+/p2p/"+c.ID+"/#", true
	}
	return f
}

// protocolName is what people call a version of MQTT.
func protocolName(v mqtt.Version) string {
	switch v {
	case mqtt.V31:
		return "MQTT 3.1"
	case mqtt.V311:
		return "MQTT 3.1.1"
	}
	return "MQTT 5"
}

// storeError is what is said when the store gives no answer.
func storeError(err error) error {
	return &Error{Kind: Unavailable, Title: "the store does not answer", Detail: err.Error(), Hint: "try again; /readyz says what is wrong"}
}
