package admin

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// ClientFilter selects the clients that match all of its fields. An empty field matches every
// client.
type ClientFilter struct {
	Search       string `query:"search" doc:"A client ID prefix, or *text* to search for a substring."`
	State        string `query:"state" enum:"connected,online,elsewhere,offline,away,persistent" doc:"connected: to any node. online: to this node. elsewhere: to another node. offline or away: not connected, with a persistent session. persistent: any client with a persistent session."`
	User         string `query:"user" doc:"The name of the authenticated user."`
	Address      string `query:"address" doc:"An IP address, or a network such as 10.0.0.0/8."`
	Listener     string `query:"listener" doc:"tcp, tls, ws, wss, quic, or the NAME of a listener.NAME key."`
	Node         string `query:"node" doc:"The name or ID of the node that the client is connected to. A name selects every node that has it, and all is the same as no filter. The ID of a node that has stopped is not an error."`
	Subscription string `query:"subscription" doc:"A topic filter that the client subscribes to, with or without its $share prefix. A topic name also finds the filters with wildcards that match it."`
	OldPassword  bool   `query:"oldPassword" doc:"Only connected clients that have logged in with a password that a rotation has replaced, or with previousSecretKey."`

	// excludes the sessions for which IsConsumer is true; not a parameter of the API
	OnlyDevices bool
}

// clientMatcher is a validated ClientFilter.
type clientMatcher struct {
	ClientFilter
	self              string // the name of this node
	prefix, substring string
	states            []ClientState // the states that can match
	network           netip.Prefix
	others            []member // the other nodes whose clients can match
	isNodeGone        bool     // Node is an ID, but not of a running node
}

// minNodeIDLength tells a random ID from a name such as "b1", which is also a hexadecimal number.
const minNodeIDLength = 8

func (a *Admin) newClientMatcher(f *ClientFilter) (m *clientMatcher, err error) {
	m = &clientMatcher{ClientFilter: *f, self: a.opts.Node}
	m.prefix, m.substring = splitSearch(f.Search)
	m.states = map[string][]ClientState{
		"": {Online, Elsewhere, Offline}, "persistent": {Online, Elsewhere, Offline}, "connected": {Online, Elsewhere},
		"online": {Online}, "elsewhere": {Elsewhere}, "offline": {Offline}, "away": {Offline},
	}[f.State]
	if m.states == nil {
		return nil, errInvalidClientQuery("state", f.State, "use connected, online, elsewhere, offline or persistent")
	}
	if f.Address != "" {
		m.network, err = ban.ParseNetwork(f.Address)
		if err != nil {
			return nil, errInvalidClientQuery("address", f.Address, "use an IP address without a port, or a network such as 10.0.0.0/8")
		}
	}
	if f.Subscription != "" && !topic.ValidFilter(f.Subscription) {
		return nil, errInvalidClientQuery("subscription", f.Subscription, "use a topic, or a filter such as fleet/+/temp or fleet/#")
	}
	return m, m.selectNodes(&a.cluster)
}

// selectNodes resolves Node. It also rules out states, which saves scans of the store and requests
// to other nodes.
func (m *clientMatcher) selectNodes(c *Cluster) error {
	if m.Node == AllNodes {
		m.Node = ""
	}
	running := c.members()
	nodes, err := choose(running, cmp.Or(m.Node, AllNodes))
	if err != nil && !c.IsStandalone() {
		// An ID stays valid after its node has ended, because a script may wait for an empty list.
		run := runNamed(m.Node)
		if run == 0 || len(m.Node) < minNodeIDLength {
			return err
		}
		nodes = slices.DeleteFunc(running, func(n member) bool { return store.RunOf(n.id) != run })
		if len(nodes) == 0 {
			nodes, m.isNodeGone = []member{{NodeRef: NodeRef{ID: m.Node}, id: run, unreachable: "it is not running"}}, true
		}
	}

	others := slices.DeleteFunc(slices.Clone(nodes), func(n member) bool { return n.self })
	possible := map[ClientState]bool{
		Online:    len(others) < len(nodes),
		Elsewhere: len(others) > 0 || (m.Node == "" && !c.IsStandalone()),
		Offline:   m.Node == "",
	}
	m.states = slices.DeleteFunc(m.states, func(s ClientState) bool { return !possible[s] })
	if m.allows(Elsewhere) {
		m.others = others
	}
	return nil
}

// storeDecides reports whether the store knows enough to match a client. It has no addresses,
// listeners or passwords, and has the subscriptions only of persistent sessions.
func (m *clientMatcher) storeDecides(isPersistent bool) bool {
	return m.Address == "" && m.Listener == "" && !m.OldPassword && (m.Subscription == "" || isPersistent)
}

func errInvalidClientQuery(parameter, value, hint string) error {
	return &Error{Kind: Invalid, Title: "invalid " + parameter, Detail: fmt.Sprintf("%.100q", value), Hint: hint}
}

// splitSearch interprets a search term as a substring if it begins with *, and otherwise as a
// prefix.
func splitSearch(s string) (prefix, part string) {
	if rest, found := strings.CutPrefix(s, "*"); found {
		return "", strings.TrimSuffix(rest, "*")
	}
	return strings.TrimSuffix(s, "*"), ""
}

func (m *clientMatcher) allows(s ClientState) bool { return slices.Contains(m.states, s) }

// matchOnline returns the state of a connected client, and whether it matches.
func (m *clientMatcher) matchOnline(c *session.Client) (s session.State, ok bool) {
	if !m.allows(Online) || !strings.HasPrefix(c.ID(), m.prefix) || !strings.Contains(c.ID(), m.substring) ||
		!m.allowsUser(c.ID(), c.Principal()) {
		return s, false
	}
	s, ok = c.State()
	return s, ok && (m.State != "persistent" || s.Expiry != 0) && (!m.OldPassword || s.OldPassword) &&
		allowsValue(m.Listener, s.Peer.Listener) &&
		(m.Address == "" || m.network.Contains(s.Peer.Addr.Addr().Unmap().WithZone(""))) &&
		(m.Subscription == "" || slices.ContainsFunc(c.Filters(),
			func(f session.Filter) bool { return m.matchesFilter(s.Client, f.Filter) }))
}

// matchesStored reports whether a client that is not connected to this node matches. The caller has
// already checked its ID.
func (m *clientMatcher) matchesStored(e *ClientEntry, k *store.ClientInfo) bool {
	// An offline client without a persistent session has only left a will behind.
	if !k.Persistent && (e.State == Offline || m.State == "persistent") {
		return false
	}
	return m.allows(e.State) && m.allowsUser(e.ID, e.User) && m.storeDecides(k.Persistent) &&
		(m.Node == "" || slices.ContainsFunc(m.others, func(n member) bool { return store.RunOf(n.id) == store.RunOf(k.Node) })) &&
		(m.Subscription == "" || slices.ContainsFunc(k.Filters, func(f string) bool { return m.matchesFilter(e.ID, f) }))
}

func (m *clientMatcher) allowsUser(client, user string) bool {
	return allowsValue(m.User, user) && (!m.OnlyDevices || !IsConsumer(client, user))
}

func allowsValue(wanted, value string) bool { return wanted == "" || wanted == value }

func (m *clientMatcher) matchesFilter(client, filter string) bool {
	if filter == store.P2P {
		return topic.Addressee(m.Subscription) == client
	}
	inner := unshared(filter)
	return filter == m.Subscription || inner == m.Subscription || (!topic.HasWildcard(m.Subscription) && topic.Match(inner, m.Subscription))
}
