package admin

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

const (
	// Refusals are a problem if they affect this many clients, happen this often, or go on for
	// trendTime. One mistyped password is not, but one skipped message is.
	massClients  = 5
	massRefusals = 10

	// A client counts as refused for twice the time between its last two attempts, within these
	// bounds. The problem therefore lasts while devices back off, and clears soon after they stop.
	minRefusalHold = time.Minute
	maxRefusalHold = 15 * time.Minute

	maxRefusedClients = 10_000 // for each kind
)

// refusalKind is an operation that the node can refuse.
type refusalKind struct {
	what, noun string
	problem    *health.Kind
}

const (
	refusedConnect = iota
	refusedPublish
	refusedSubscription
)

var refusalKinds = [...]refusalKind{
	refusedConnect:      {session.ReportRefused, "connect", health.ConnectsRefused},
	refusedPublish:      {session.ReportPublishRefused, "publish", health.PublishesRefused},
	refusedSubscription: {session.ReportSubscriptionRefused, "subscription", health.SubscriptionsRefused},
}

// refusalTracker tracks the clients that the node is refusing without an operator having asked.
type refusalTracker struct {
	mu     sync.Mutex
	byKind [len(refusalKinds)]refusedClients
}

type refusedClients struct {
	all       map[refusedKey]*refusedClient
	untracked int // refusals since the last purge that found the map full
	limit     int // replaces maxRefusedClients unless it is 0
}

func (set *refusedClients) isFull() bool { return len(set.all) >= cmp.Or(set.limit, maxRefusedClients) }

// refusedKey identifies a client by its ID or, if it was refused before that was known, by its
// address.
type refusedKey struct {
	client  string
	address netip.Addr
}

type refusedClient struct {
	refusedKey
	count                 int64
	first, last, until    time.Time
	reason, subject, hint string
	user                  string
	code                  mqtt.ReasonCode
	holder                fair.Holder
	skipped               bool // see mqtt.Error.Skipped
}

// bannedHint is for a client that flappingLimit has banned. Its log line has no hint.
const bannedHint = "the broker has banned it for reconnecting too often; fix the device, and it gets in when the ban ends"

// kindOf returns the index in refusalKinds for a report, or false if the report is no refusal.
func kindOf(what string, d *details) (int, bool) {
	for i := range refusalKinds {
		if what == refusalKinds[i].what {
			return i, true
		}
	}
	// If MQTT has no way to answer a publish, the node refuses it by closing the connection.
	return refusedPublish, what == session.ReportDisconnected && d.topic != ""
}

func (rs *refusalTracker) observe(r *session.Report, d *details, now time.Time) {
	// A stolen device may retry for years after its ban. If that counted, the broker would never be
	// healthy, and its reason would hide the devices that are locked out by mistake.
	kind, ok := kindOf(r.What, d)
	if !ok || r.Error.Intended {
		return
	}

	key := refusedKey{client: truncate(r.Client)}
	if key.client == "" {
		key.address = r.Peer.Addr.Addr()
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	set := &rs.byKind[kind]
	c := set.all[key]
	if c == nil {
		if set.isFull() {
			set.untracked++
			return
		}
		if set.all == nil {
			set.all = map[refusedKey]*refusedClient{}
		}
		key.client = cloneTruncated(key.client)
		c = &refusedClient{refusedKey: key, last: now}
		set.all[key] = c
	}
	c.count++
	if now.After(c.until) {
		c.first = now
	}
	c.until, c.last = now.Add(min(max(2*now.Sub(c.last), minRefusalHold), maxRefusalHold)), now
	if c.reason != truncate(r.Error.Reason) || c.subject != d.subject() {
		c.reason, c.subject = cloneTruncated(r.Error.Reason), cloneTruncated(d.subject())
	}
	if user := cmp.Or(d.user, truncate(r.Principal)); c.user != user {
		c.user = cloneTruncated(user)
	}
	c.code, c.holder, c.hint, c.skipped = r.Error.Code, d.holder, d.hint, r.Error.Skipped
	if c.code == mqtt.Banned {
		c.hint = bannedHint
	}
}

// accepted ends the refusal of a client that has connected.
func (rs *refusalTracker) accepted(e *session.Event) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	delete(rs.byKind[refusedConnect].all, refusedKey{client: truncate(e.Client)})
}

// isLasting reports whether the refusals of one client are a problem by themselves.
func (rs *refusalTracker) isLasting(kind int, client string, now time.Time) bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	c := rs.byKind[kind].all[refusedKey{client: truncate(client)}]
	return c != nil && !now.After(c.until) && (c.count >= massRefusals || c.last.Sub(c.first) >= trendTime)
}

// latestUnnamed returns why connections are being refused before their client ID is known, or "".
func (rs *refusalTracker) latestUnnamed(now time.Time) (reason string) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	var last time.Time
	for key, c := range rs.byKind[refusedConnect].all {
		if key.client == "" && !now.After(c.until) && c.last.After(last) {
			last, reason = c.last, c.reason
		}
	}
	return reason
}

// purge forgets the clients that have stopped trying. If a map is full, it also forgets those that
// may only be backing off.
func (rs *refusalTracker) purge(now time.Time) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for i := range rs.byKind {
		set := &rs.byKind[i]
		maps.DeleteFunc(set.all, func(_ refusedKey, c *refusedClient) bool {
			return now.Sub(c.last) > maxRefusalHold || (set.untracked > 0 && now.After(c.until))
		})
		set.untracked = 0
	}
}

func (rs *refusalTracker) problems(now time.Time) (all []Problem) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for i := range rs.byKind {
		if p, found := rs.byKind[i].problem(&refusalKinds[i], now); found {
			all = append(all, p)
		}
	}
	return all
}

// problem describes the clients that are being refused, with the reason that affects most of them.
// A skipped message comes first, because nobody else may report it.
func (set *refusedClients) problem(kind *refusalKind, now time.Time) (Problem, bool) {
	var clients int
	var count int64
	// by reason
	affected, attempts, latest := map[string]int{}, map[string]int64{}, map[string]*refusedClient{}
	// These span clients, because a device may choose a new ID for each attempt.
	firstAgo, lastAgo := time.Duration(0), maxRefusalHold
	var skipped *refusedClient
	for _, c := range set.all {
		if now.After(c.until) {
			continue
		}
		if c.skipped && (skipped == nil || c.last.After(skipped.last)) {
			skipped = c
		}
		clients, count = clients+1, count+c.count
		affected[c.reason]++
		attempts[c.reason] += c.count
		if other := latest[c.reason]; other == nil || c.last.After(other.last) {
			latest[c.reason] = c
		}
		firstAgo, lastAgo = max(firstAgo, now.Sub(c.first)), min(lastAgo, now.Sub(c.last))
	}
	if skipped == nil && clients < massClients && count < massRefusals && firstAgo-lastAgo < trendTime {
		return Problem{}, false
	}
	var top *refusedClient
	for reason, c := range latest {
		if top == nil || cmp.Or(cmp.Compare(affected[reason], affected[top.reason]), cmp.Compare(attempts[reason], attempts[top.reason]),
			cmp.Compare(top.reason, reason)) > 0 {
			top = c
		}
	}
	top = cmp.Or(skipped, top)
	text := fmt.Sprintf("%d %s attempts by %s were refused: %s", count, kind.noun, top.describeAs(clients), top.reason)
	if count == 1 {
		text = fmt.Sprintf("a %s attempt by %s was refused: %s", kind.noun, top.describeAs(clients), top.reason)
	}
	if set.isFull() {
		text = "at least " + text
	}
	if top.subject != "" {
		text += fmt.Sprintf(", most recently %q", top.subject)
	}
	text += andOthers(len(latest), "reason")
	if who := top.describe(); clients > 1 && who != "" {
		text += "; one of them is " + who
	}

	p := kind.problem.New(text + top.holder.Clause()).WithHint(top.hint).WithLink("/activity?what=" + url.QueryEscape(kind.what))
	p.Subject = top.asSubject()
	return p, true
}

// describe names the client as well as it is known, or returns "".
func (c *refusedClient) describe() string {
	switch {
	case c.client != "" && c.user != "" && c.user != c.client:
		return fmt.Sprintf("client %q with the user name %q", c.client, c.user)
	case c.client != "":
		return fmt.Sprintf("client %q", c.client)
	case c.user != "":
		return fmt.Sprintf("user %q", c.user)
	case c.address.IsValid():
		return "a client at " + c.address.String()
	}
	return ""
}

// describeAs names the client if it is the only one, and otherwise counts the clients.
func (c *refusedClient) describeAs(clients int) string {
	if who := c.describe(); clients == 1 && who != "" {
		return who
	}
	return plural(clients, "client")
}

func (c *refusedClient) asSubject() health.Subject {
	s := health.Subject{Kind: health.ClientSubject, Name: c.client, User: c.user, Topic: c.subject, Cause: refusalCauses[c.code]}
	switch {
	case c.client != "":
		return s
	case c.user != "":
		s.Kind, s.Name = health.UserSubject, c.user
		return s
	}
	return health.Subject{}
}

// refusalCauses has the values of Subject.Cause.
var refusalCauses = map[mqtt.ReasonCode]string{mqtt.BadUserNameOrPassword: health.WrongCredentials, mqtt.Banned: health.Banned}
