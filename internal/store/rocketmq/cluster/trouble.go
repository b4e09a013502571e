package cluster

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// Troubles are the things that are wrong with RocketMQ now and that an operator can mend. The log has a line when a
// trouble begins, with the cure in the field hint, and one when it is over. Health checks show the same. RocketMQ's
// refusals come here by themselves (remoting.Options.Refused), so packages that wait or are refused need not explain
// why; all else comes from WatchTroubles and FetchBrokers. Any goroutine may call the methods.
type Troubles struct {
	log *slog.Logger
	now func() time.Time

	mu  sync.Mutex
	all map[troublePlace]*trouble
}

// troublePlace is a kind of trouble, and its place.
type troublePlace struct {
	cause cause
	where string // address of a server, name of a topic, or a right
}

// trouble is one trouble.
type trouble struct {
	seen  time.Time // the last time
	hint  string
	facts []any // key, value, as slog takes them
}

// maxOfCause limits the troubles of one cause: clients choose the names of topics.
const maxOfCause = 20

// cause is a kind of trouble.
type cause int

const (
	noNamesrv cause = iota
	noBroker
	brokerAway
	diskFull
	clockAway
	rightMissing
	loginRefused
	typeNotNormal
)

// about has the texts of a cause.
type about struct {
	text  string
	hint  string
	over  string        // text when the trouble is over
	lasts time.Duration // after it was last seen; 0: until resolve is called
}

func (c cause) about() about {
	switch c {
	case noNamesrv:
		return about{
			text: "no name server of RocketMQ answers", over: "a name server of RocketMQ answers again",
			hint: "check NAMESRV_ADDR, and that the name servers run and can be reached from here",
		}
	case noBroker:
		return about{
			text: "no broker is registered at the name servers of RocketMQ", over: "a broker is registered at the name servers of RocketMQ",
			hint: "start the brokers, with these name servers in their namesrvAddr",
		}
	case brokerAway:
		return about{
			text: "a broker cannot be reached at the address that it registered", over: "the broker can be reached again",
			hint: "check that it runs; if it does, set brokerIP1 in its broker.conf to an address that can be reached from here",
		}
	case diskFull:
		return about{
			text: "a broker takes no messages: its disk is full", over: "the broker takes messages again", lasts: 5 * time.Second, // nodes write every second
			hint: "free space on the disk of its store, or lower its fileReservedTime",
		}
	case clockAway:
		return about{
			text: "the clock of a broker differs from the one here", over: "the clocks of the broker and of this node agree again",
			hint: "synchronize both with NTP: expiry, wills and sessions go by these clocks",
		}
	case rightMissing:
		return about{text: "the account lacks a right in RocketMQ", lasts: 10 * time.Minute}
	case loginRefused:
		return about{
			text: "RocketMQ does not accept the account", lasts: 30 * time.Second,
			hint: "check rocketmqAccessKey and rocketmqSecretKey, and that the brokers have this account",
		}
	default:
		return about{
			text: "a topic of RocketMQ is not for normal messages", over: "the topic is for normal messages now",
			hint: "mqadmin updateTopic with -a +message.type=NORMAL: devices publish no others",
		}
	}
}

// NewTroubles returns Troubles without any yet. log may be nil.
func NewTroubles(log *slog.Logger) *Troubles {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &Troubles{log: log, now: time.Now, all: map[troublePlace]*trouble{}}
}

// report notes a trouble. hint is the cure; "": the usual one of the cause.
func (t *Troubles) report(c cause, where, hint string, facts ...any) {
	t.mu.Lock()
	at := troublePlace{c, where}
	known := t.all[at]
	if known == nil && t.countLocked(c) >= maxOfCause {
		t.mu.Unlock()
		return
	}
	hint = cmp.Or(hint, c.about().hint)
	t.all[at] = &trouble{seen: t.now(), hint: hint, facts: facts}
	t.mu.Unlock()
	if known == nil {
		t.log.Warn(c.about().text, append(slices.Clone(facts), "hint", hint)...)
	}
}

func (t *Troubles) countLocked(c cause) (n int) {
	for at := range t.all {
		if at.cause == c {
			n++
		}
	}
	return n
}

// resolve notes that a trouble is over.
func (t *Troubles) resolve(c cause, where string) {
	t.mu.Lock()
	at := troublePlace{c, where}
	was := t.all[at]
	delete(t.all, at)
	t.mu.Unlock()
	if over := c.about().over; was != nil && over != "" {
		t.log.Info(over, was.locationFields()...)
	}
}

// locationFields returns the facts that tell where the trouble is.
func (tr *trouble) locationFields() (facts []any) {
	for i := 0; i+1 < len(tr.facts); i += 2 {
		if key := tr.facts[i]; key == "broker" || key == "address" || key == "topic" {
			facts = append(facts, key, tr.facts[i+1])
		}
	}
	return facts
}

// has reports whether there is such a trouble.
func (t *Troubles) has(c cause, where string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.all[troublePlace{c, where}] != nil
}

// HasFullDisk reports whether the broker at this address takes no messages because its disk is full.
func (t *Troubles) HasFullDisk(addr string) bool { return t.has(diskFull, addr) }

// resolveOld ends troubles that were not seen for a while, and forgets those of brokers at other addresses than these.
func (t *Troubles) resolveOld(brokers map[string]bool) {
	var over []troublePlace
	t.mu.Lock()
	for at, tr := range t.all {
		lasts := at.cause.about().lasts
		switch {
		case (at.cause == brokerAway || at.cause == clockAway || at.cause == diskFull) && !brokers[at.where]:
			delete(t.all, at)
		case lasts > 0 && t.now().Sub(tr.seen) > lasts:
			over = append(over, at)
		}
	}
	t.mu.Unlock()
	for _, at := range over {
		t.resolve(at.cause, at.where)
	}
}

// Lines describes all troubles, without names of topics and accounts.
func (t *Troubles) Lines() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	lines := make([]string, 0, len(t.all))
	for at, tr := range t.all {
		var line strings.Builder
		line.WriteString(at.cause.about().text)
		for i := 0; i+1 < len(tr.facts); i += 2 {
			if key := tr.facts[i]; key != "topic" && key != "resource" && key != "answer" {
				fmt.Fprintf(&line, " %v=%v", key, tr.facts[i+1])
			}
		}
		lines = append(lines, line.String()+"; "+tr.hint)
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// Refused takes a refusal of RocketMQ; see remoting.Options.
func (t *Troubles) Refused(e *remoting.ResponseError) {
	if e.Code == remoting.CodeServiceNotAvailable && strings.Contains(e.Remark, "disk") {
		t.report(diskFull, e.Addr, "", "address", e.Addr, "answer", e.Remark)
		return
	}
	d, ok := e.Denied()
	switch {
	case !ok:
	case d.Right == "":
		t.report(loginRefused, e.Addr, "", "address", e.Addr, "answer", e.Remark)
	default:
		t.report(rightMissing, d.Right+" "+d.Resource, howToGrant(d), "address", e.Addr, "right", d.Right, "resource", d.Resource)
	}
}

// howToGrant says how to grant the right, in the kind of access control that refused it.
func howToGrant(d remoting.Denied) string {
	switch {
	case d.Right == "admin":
		return "set admin: true for the account in the brokers' plain_acl.yml, or create the topics yourself"
	case d.Plain:
		return "add the topic or group with PUB|SUB to the account in the brokers' plain_acl.yml"
	case d.Right == "Create":
		return "mqadmin updateAcl with -a Create for the account and resource, or create the topics yourself"
	}
	return "mqadmin updateAcl with this right for the account and resource"
}
