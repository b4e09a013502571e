package model

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
)

// The steps in this file manage the users of the local broker. Clients without the option stored
// are in a password file, so no change of a user may disconnect them.

// provisioning is the part of the history that concerns users.
type provisioning struct {
	userChanges []*userChange
	logins      []*login
	oldLists    []*oldList
	userLosses  spans // RocketMQ lost records of users
}

// A machine is the history of one node.
type machine struct {
	port        uint16 // for MQTT; the API and the metrics use the next two
	wipes       spans  // it lost its dataDir
	impairments spans  // it could not reach one RocketMQ broker, or had a wrong clock
}

// A userChange is a request to add, set or delete a user, or to end its old passwords.
type userChange struct {
	span
	user     string
	node     *machine
	deletes  bool
	adds     bool
	endsOld  bool
	password string // a placeholder if the response with the generated one was lost
	keep     time.Duration
	result   string
	undone   instant // when a backup without it was restored, or never
}

// The results of a userChange. The first four come from the API.
const (
	userCreated      = "created"
	userReplaced     = "replaced"
	userUnchanged    = "unchanged"
	userExists       = "exists"
	oldEnded         = "old passwords ended"
	userDeleted      = "deleted"
	userNotFound     = "not found"
	tooManyPasswords = "too many passwords"
	deletedLocally   = "deleted on one node"
	resultUnknown    = "unknown"
)

// A login is a connection of a user. It stays open until the broker closes it.
type login struct {
	id, user, password string
	node               *machine
	opened             window // from CONNECT to CONNACK
	connack            *mqtt.Connack
	disconnect         *mqtt.Disconnect
	ended              instant
	drained            bool // a drain of its node has ended it

	socket *memnet.Socket
	input  []byte
}

// An oldList is an answer to the question which logins use an old password.
type oldList struct {
	window
	node     *machine
	ids      []string
	complete bool
}

// A window is a span that is ordered even with the changes of users at the same instant.
type window struct {
	span
	finished int // the number of changes that had finished at its start
	begun    int // the number of changes that had begun at its end
}

func (l *login) admitted() bool { return l.connack != nil && l.connack.Code == mqtt.Success }
func (l *login) denied() bool {
	return l.connack != nil && l.connack.Code == mqtt.BadUserNameOrPassword
}

func (l *login) String() string {
	return fmt.Sprintf("%s with the password %.6s on node %d at %v", l.user, l.password, l.node.port, l.opened.from)
}

// userOf returns the name of a client with a stored user, or else one like a MAC address.
func (w *world) userOf(s step) string {
	if c := w.client(s.text("user")); c != nil && c.stored {
		return c.name
	}
	return "02:00:" + cmp.Or(s.text("user"), "a")
}

// enroll gives clients new passwords, and waits until all nodes know them.
func (w *world) enroll(clients []*client) {
	for _, c := range clients {
		c.node.changeUser(stepf("set-user user=%s &", c.name))
	}
	if clients != nil {
		w.sleep(userLag + pause)
	}
}

func (s step) concernsUsers() bool {
	verbs := []string{"add-user", "set-user", "delete-user", "end-old", "list-old", "login", "lose-users"}
	return s.has("stored") || slices.Contains(verbs, s.verb())
}

// passwordsOf returns the passwords that were set for a user, the latest first.
func (h *provisioning) passwordsOf(user string) (all []string) {
	for _, c := range slices.Backward(h.userChanges) {
		if c.user == user && c.setsPassword() && !slices.Contains(all, c.password) {
			all = append(all, c.password)
		}
	}
	return all
}

func (c *userChange) setsPassword() bool { return !c.deletes && !c.endsOld }

// changeUser changes a user, and tries its latest passwords on that node at once.
func (p *process) changeUser(s step) {
	w := p.w
	c := &userChange{span: since(w.now()), user: w.userOf(s), node: &p.machine, deletes: s.verb() == "delete-user", undone: never}
	c.adds, c.endsOld = s.verb() == "add-user", s.verb() == "end-old"
	if known := w.passwordsOf(c.user); s.text("reuse") != "" && known != nil {
		c.password = known[s.number("reuse")%len(known)]
	} else if s.has("chosen") {
		c.password = fmt.Sprint(len(w.userChanges), "-chosen")
	}
	c.keep, w.userChanges = s.seconds("keep"), append(w.userChanges, c)
	send := p.setUser
	if c.deletes {
		send = p.deleteUser
	} else if c.endsOld {
		send = p.endOld
	}
	var err error
	c.result, err = send(c)
	c.to, c.password = w.now(), cmp.Or(c.password, fmt.Sprint(len(w.userChanges), "-lost"))
	w.tracef("%s %.6s: %s", c.user, c.password, c.result)
	if !p.disturbed(c.span) {
		w.must("change a user", err)
	}
	if !s.has("&") {
		w.awaitLogins(p.logIn(c.user, 2))
	}
}

func (p *process) setUser(c *userChange) (result string, _ error) {
	request := fmt.Appendf(nil, `{"username":%q,"keepOldSeconds":%d`, c.user, wholeSeconds(c.keep))
	if c.password != "" {
		request = fmt.Appendf(request, `,"password":%q`, c.password)
	}
	path := "/users"
	if c.adds {
		path = "/users/add"
	}
	body, err := p.api("POST", path, append(request, '}'))
	if err != nil && strings.Contains(string(body), "old passwords") {
		return tooManyPasswords, nil
	} else if err != nil {
		return resultUnknown, fmt.Errorf("%w: %s", err, body)
	}
	var response struct{ Result, Password string }
	p.w.must("decode a user", json.Unmarshal(body, &response))
	c.password = cmp.Or(c.password, response.Password)
	return response.Result, nil
}

func (p *process) deleteUser(c *userChange) (result string, _ error) {
	switch body, err := p.api("DELETE", "/users?username="+url.QueryEscape(c.user), nil); {
	case err == nil:
		return userDeleted, nil
	case errors.Is(err, errNoTarget):
		return userNotFound, nil
	case strings.Contains(string(body), "on this node"):
		return deletedLocally, err
	default:
		return resultUnknown, err
	}
}

func (p *process) endOld(c *userChange) (result string, _ error) {
	switch body, err := p.api("POST", "/users/end-old", fmt.Appendf(nil, `{"usernames":[%q]}`, c.user)); {
	case err != nil:
		return resultUnknown, fmt.Errorf("%w: %s", err, body)
	case strings.Contains(string(body), c.user):
		return userNotFound, nil
	}
	return oldEnded, nil
}

// listOld asks which logins use an old password.
func (p *process) listOld() {
	w := p.w
	list := &oldList{window: window{span: since(w.now()), finished: len(w.userChanges)}, node: &p.machine}
	body, err := p.api("GET", "/clients?oldPassword=true&search=login-&limit=1000", nil)
	list.to, list.begun = w.now(), len(w.userChanges)
	if err != nil && p.disturbed(list.span) {
		return
	}
	w.must("list the clients with old passwords", err)

	var page struct {
		Clients       []struct{ ID string }
		Next, TotalIs string
	}
	w.must("decode the clients", json.Unmarshal(body, &page))
	for _, c := range page.Clients {
		list.ids = append(list.ids, c.ID)
	}
	list.complete = page.Next == "" && page.TotalIs == "exact"
	w.oldLists = append(w.oldLists, list)
	w.tracef("old passwords: %v, complete=%t", list.ids, list.complete)
}

// logIn sends a CONNECT for each of a user's latest passwords.
func (p *process) logIn(user string, passwords int) (begun []*login) {
	w, known := p.w, append(p.w.passwordsOf(user), "never set")
	for _, secret := range known[:min(passwords, len(known))] {
		l := &login{user: user, password: secret, node: &p.machine, ended: never, socket: w.host.Connect(p.port)}
		if l.socket == nil {
			break
		}
		l.id, l.opened = fmt.Sprint("login-", len(w.logins)), window{span: since(w.now()), finished: len(w.userChanges)}
		l.socket.Push((&mqtt.Connect{
			Version: mqtt.V5, ClientID: []byte(l.id), CleanStart: true, ReceiveMaximum: 1,
			HasUsername: true, Username: []byte(user), HasPassword: true, Password: []byte(secret),
		}).Append(nil, mqtt.V5))
		w.logins, begun = append(w.logins, l), append(begun, l)
	}
	return begun
}

func (w *world) awaitLogins(logins []*login) {
	for _, l := range logins {
		w.await("the login of "+l.String(), func() bool { return l.opened.to < never })
	}
}

// readLogin records the packets that have arrived, and reports whether the connection has ended.
func (w *world) readLogin(l *login) (eof bool) {
	if l.ended < never {
		return false
	}
	for l.input, eof = l.socket.Poll(l.input); ; {
		h, n, err := mqtt.ParseHeader(l.input)
		w.must("parse a header", err)
		if n == 0 || len(l.input) < n+h.Length {
			break
		}
		body := l.input[n : n+h.Length]
		l.input = l.input[n+h.Length:]
		if h.Type == mqtt.CONNACK {
			l.connack = new(mqtt.Connack)
			w.must("decode a packet", l.connack.Decode(mqtt.V5, h.Flags, body))
			w.tracef("%v receives CONNACK %v", l, l.connack.Code)
		} else {
			l.disconnect, eof = new(mqtt.Disconnect), true
			w.must("decode a packet", l.disconnect.Decode(mqtt.V5, h.Flags, body))
			w.tracef("%v receives DISCONNECT %v", l, l.disconnect.Code)
		}
	}
	if l.opened.to == never && (eof || l.connack != nil) {
		l.opened.to, l.opened.begun = w.now(), len(w.userChanges)
	}
	if eof {
		l.ended = w.now()
		_ = l.socket.Close()
	}
	return eof
}

// loseUsers makes RocketMQ brokers forget the records of users, as after the loss of their disks.
func (b *broker) loseUsers(s step) {
	if !b.clustered {
		b.w.skip("the broker is standalone")
		return
	}
	defer b.w.record(&b.w.userLosses, &b.faults, &b.outages, &b.unreachable)()
	for _, target := range b.rocketmq.cluster.Brokers {
		if s.text("broker") == "" || target == b.rocketmq.broker(s) {
			target.Server.CloseConns() // it has restarted
			target.Mu.Lock()
			log := target.Log[usersTopic+"/0"]
			// A broker does not reuse the offsets that its retention has deleted.
			deleted := where(log, func(m testkit.Sent) bool { return m.At < b.rocketmq.forgetting.deletedBefore.Load() })
			target.Log[usersTopic+"/0"] = slices.Clone(log[:min(max(s.number("after"), len(deleted)), len(log))])
			target.Mu.Unlock()
			target.AnswerPulls()
		}
	}
}

// awaitUserCopies gives the nodes time to replace what RocketMQ has lost, because until then a
// dataDir may hold the only copy.
func (b *broker) awaitUserCopies() {
	w := b.w
	if n := len(w.userLosses); n > 0 && b.clustered && b.faults.afterGap(w.userLosses[n-1].to, b.grace()) > w.now() {
		b.repair()
		w.sleep(b.grace() + pause)
	}
}

var usersProblem = regexp.MustCompile(`"Users[A-Z]\w+"`)

// auditUsers tries every password on every node at the end of a run. Even if the outcome of a
// change is unknown, the nodes must agree with each other and with their own lists.
func (b *broker) auditUsers() {
	w := b.w
	var names, verdicts []string
	for _, c := range w.userChanges {
		names = append(names, c.user)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	for _, p := range b.nodes {
		list, err := p.api("GET", "/users", nil)
		w.must("list the users", err)
		var verdict []string
		for _, user := range names {
			logins := p.logIn(user, len(w.userChanges)+1)
			w.awaitLogins(logins)
			isListed := strings.Contains(string(list), `"`+user+`"`)
			verdict = append(verdict, fmt.Sprint(user, " listed=", isListed))
			for _, l := range where(logins, (*login).admitted) {
				verdict = append(verdict, l.password)
				if !isListed {
					w.abort("user not listed", "%v was admitted, but the list is %s", l, list)
				}
			}
		}
		verdicts = append(verdicts, fmt.Sprint(verdict))
		overview, err := p.api("GET", "/overview", nil)
		w.must("get the problems", err)
		if usersProblem.Match(overview) {
			w.abort("problem with users remains", "node %d has %s", p.port, usersProblem.Find(overview))
		}
	}
	if len(slices.Compact(verdicts)) > 1 {
		w.abort("nodes disagree about users", "%v", verdicts)
	}
}
