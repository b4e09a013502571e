package cluster

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	nodehealth "github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// Problems tracks the current RocketMQ problems that an operator can fix. It logs one line when a
// problem begins, with the fix in the hint field, and another when it is resolved. Health checks
// show the same problems.
//
// The remoting client reports every error response here, so a package whose requests are delayed or
// rejected does not have to log the cause itself. All other problems are reported by WatchProblems
// and FetchBrokers. The methods are safe for concurrent use.
type Problems struct {
	log     *slog.Logger
	now     func() time.Time
	derived atomic.Pointer[func() []nodehealth.Problem] // see Include

	mu  sync.Mutex
	all map[problemKey]*problem
}

// problemKey identifies a problem by its cause and location.
type problemKey struct {
	cause cause
	where string // a server address, a topic name or a permission
}

// problem is the state of one ongoing problem.
type problem struct {
	seen   time.Time // when the problem was last observed
	hint   string
	fields []any // alternating keys and values, as slog takes them
}

// maxProblemsPerCause limits the number of problems with the same cause, because clients control
// topic names and could otherwise create any number of them.
const maxProblemsPerCause = 20

// Some problems have no event that ends them, so they expire when they are no longer observed. Each
// lifetime has to exceed the time between two observations, or the problem would flap.
const (
	// diskFullTTL is short, because nodes write every second, so a full disk keeps being reported.
	diskFullTTL = 5 * time.Second
	// lessDurableTTL covers the slowest write, whose response is the next observation.
	lessDurableTTL = MaxWriteTimeout
	// messagesStrandedTTL outlasts a retry that is late, or that fails for another reason.
	messagesStrandedTTL = 3 * strandedRetry
	// permissionMissingTTL is long, because a denied request may be repeated only after
	// deniedBackoff.
	permissionMissingTTL = 10 * time.Minute
	// accountRejectedTTL can be shorter, because every request fails, including the periodic ones.
	accountRejectedTTL = 30 * time.Second
)

// cause is a kind of problem.
type cause int

const (
	noNamesrv cause = iota
	noBroker
	brokerUnreachable
	diskFull
	lessDurable
	messagesStranded
	clockSkewed
	permissionMissing
	accountRejected
	typeNotNormal
)

// AccountRejected is the name of the problem that RocketMQ rejects the node's credentials.
const AccountRejected = "RocketMQAccountRejected"

// causeInfo holds the messages and the expiry of a cause.
type causeInfo struct {
	name     string // see health.Problem
	text     string
	hint     string
	resolved string // log message for when the problem is resolved
	// time from the last observation to expiry; 0 if the problem never expires
	ttl time.Duration
}

// isAtBrokerAddress reports whether problems of this cause concern the broker at one address, so
// that they no longer matter once no master has that address.
func (c cause) isAtBrokerAddress() bool {
	return c == brokerUnreachable || c == clockSkewed || c == diskFull
}

func (c cause) info() causeInfo {
	switch c {
	case noNamesrv:
		return causeInfo{
			name: "RocketMQNameServersDown",
			text: "no RocketMQ name server is responding", resolved: "a RocketMQ name server is responding again",
			hint: "check NAMESRV_ADDR, and that the name servers are running and reachable from this host",
		}
	case noBroker:
		return causeInfo{
			name:     "RocketMQHasNoBroker",
			text:     "no broker is registered with the RocketMQ name servers",
			resolved: "a broker is registered with the RocketMQ name servers",
			hint:     "start the brokers with these name servers in their namesrvAddr",
		}
	case brokerUnreachable:
		return causeInfo{
			name: "RocketMQBrokerUnreachable",
			text: "a broker cannot be reached at its registered address", resolved: "the broker can be reached again",
			hint: "check that it is running; if it is, set brokerIP1 in its broker.conf to an address that is reachable from this host",
		}
	case diskFull:
		return causeInfo{
			name: "RocketMQDiskFull",
			text: "a broker is rejecting messages because its disk is full", resolved: "the broker is accepting messages again",
			ttl:  diskFullTTL,
			hint: "free up space on the broker's store disk, or lower its fileReservedTime",
		}
	case lessDurable:
		return causeInfo{
			name: "RocketMQLessDurable", ttl: lessDurableTTL,
			text:     "a broker is not flushing or replicating messages in time",
			resolved: "the broker is flushing and replicating in time again",
			hint:     "check its disk, and that its slave is running; until then, a write can take its slaveTimeout or syncFlushTimeout",
		}
	case messagesStranded:
		return causeInfo{
			name: "RocketMQMessagesStranded", ttl: messagesStrandedTTL,
			text: "a broker has messages in queues that it does not serve", resolved: "the broker is serving all of its queues again",
			hint: "create the topic that the log names on that broker, with mqadmin updateTopic and this number of queues",
		}
	case clockSkewed:
		return causeInfo{
			name:     "RocketMQClockSkewed",
			text:     "the clock of a broker differs from this node's clock",
			resolved: "the broker's clock agrees with this node's clock again",
			hint:     "synchronize both with NTP, because message expiry, wills and sessions depend on these clocks",
		}
	case permissionMissing:
		return causeInfo{name: "RocketMQPermissionMissing", text: "the account lacks a permission in RocketMQ", ttl: permissionMissingTTL}
	case accountRejected:
		return causeInfo{
			name: AccountRejected,
			text: "RocketMQ does not accept the account", ttl: accountRejectedTTL,
			hint: "check rocketmqAccessKey and rocketmqSecretKey, and that the brokers have this account",
		}
	default:
		return causeInfo{
			name: "RocketMQTopicNotNormal",
			text: "a RocketMQ topic is not configured for normal messages", resolved: "the topic is now configured for normal messages",
			hint: "devices publish normal messages to it, so move them to another first-level topic; " +
				"changing the topic's type would break the applications that send messages of that type",
		}
	}
}

// NewProblems returns an empty Problems. log may be nil.
func NewProblems(log *slog.Logger) *Problems {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &Problems{log: log, now: time.Now, all: map[problemKey]*problem{}}
}

// report records a problem and logs it if it is new. If hint is empty, the default hint for the
// cause is used.
func (t *Problems) report(c cause, where, hint string, fields ...any) {
	t.mu.Lock()
	at := problemKey{c, where}
	known := t.all[at]
	if known == nil && t.countLocked(c) >= maxProblemsPerCause {
		t.mu.Unlock()
		return
	}
	hint = cmp.Or(hint, c.info().hint)
	t.all[at] = &problem{seen: t.now(), hint: hint, fields: fields}
	t.mu.Unlock()

	if known == nil {
		t.log.Warn(c.info().text, append(slices.Clone(fields), "hint", hint)...)
	}
}

func (t *Problems) countLocked(c cause) (n int) {
	for at := range t.all {
		if at.cause == c {
			n++
		}
	}
	return n
}

// resolve removes a problem and logs that it is resolved.
func (t *Problems) resolve(c cause, where string) {
	t.mu.Lock()
	at := problemKey{c, where}
	was := t.all[at]
	delete(t.all, at)
	t.mu.Unlock()
	if over := c.info().resolved; was != nil && over != "" {
		t.log.Info(over, was.locationFields()...)
	}
}

// locationFields returns the log fields that identify where the problem is.
func (tr *problem) locationFields() (fields []any) {
	for i := 0; i+1 < len(tr.fields); i += 2 {
		if key := tr.fields[i]; key == "broker" || key == "address" || key == "topic" {
			fields = append(fields, key, tr.fields[i+1])
		}
	}
	return fields
}

// has reports whether the given problem is ongoing.
func (t *Problems) has(c cause, where string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.all[problemKey{c, where}] != nil
}

// HasFullDisk reports whether the broker at addr is rejecting messages because its disk is full.
func (t *Problems) HasFullDisk(addr string) bool { return t.has(diskFull, addr) }

// resolveOld resolves the problems that have not been observed recently. It silently drops problems
// with any broker whose address is not in the given set.
func (t *Problems) resolveOld(brokers map[string]bool) {
	var over []problemKey
	t.mu.Lock()
	for at, tr := range t.all {
		ttl := at.cause.info().ttl
		switch {
		case at.cause.isAtBrokerAddress() && !brokers[at.where]:
			delete(t.all, at)
		case ttl > 0 && t.now().Sub(tr.seen) > ttl:
			over = append(over, at)
		}
	}
	t.mu.Unlock()

	for _, at := range over {
		t.resolve(at.cause, at.where)
	}
}

// Lines describes each problem of List in one line.
func (t *Problems) Lines() (lines []string) {
	for _, p := range t.List() {
		lines = append(lines, p.Line())
	}
	return lines
}

// Include makes List add the problems that the given function returns. They are not logged.
func (t *Problems) Include(derive func() []nodehealth.Problem) { t.derived.Store(&derive) }

// List returns the ongoing problems. It omits topic and account names.
func (t *Problems) List() []nodehealth.Problem {
	all := []nodehealth.Problem{}
	if derive := t.derived.Load(); derive != nil {
		all = append(all, (*derive)()...)
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	for at, tr := range t.all {
		var line strings.Builder
		line.WriteString(at.cause.info().text)
		for i := 0; i+1 < len(tr.fields); i += 2 {
			if key := tr.fields[i]; key != "topic" && key != "resource" && key != "answer" {
				fmt.Fprintf(&line, " %v=%v", key, tr.fields[i+1])
			}
		}
		all = append(all, nodehealth.Problem{Name: at.cause.info().name, Text: line.String(), Hint: tr.hint, Link: "/storage"})
	}

	slices.SortFunc(all, func(a, b nodehealth.Problem) int { return cmp.Compare(a.Line(), b.Line()) })
	return slices.Compact(all)
}

// ObserveError inspects an error response from RocketMQ and reports the problem that it reveals, if
// any. It is the error callback of remoting.Options.
func (t *Problems) ObserveError(e *remoting.ResponseError) {
	if e.Code == remoting.CodeServiceNotAvailable && strings.Contains(e.Remark, "disk") {
		t.report(diskFull, e.Addr, "", "address", e.Addr, "answer", e.Remark)
		return
	}

	d, ok := e.Denied()
	switch {
	case !ok:
	case d.Permission == "":
		t.report(accountRejected, e.Addr, "", "address", e.Addr, "answer", e.Remark)
	default:
		t.report(permissionMissing, d.Permission+" "+d.Resource, howToGrant(d), "address", e.Addr, "right", d.Permission,
			"resource", d.Resource)
	}
}

// howToGrant explains how to grant a missing permission, for the ACL version that denied the
// request.
func howToGrant(d remoting.Denied) string {
	switch {
	case d.Permission == "admin":
		return "set admin: true for the account in the brokers' plain_acl.yml, or create the topics yourself"
	case d.Plain:
		return "add the topic or group with PUB|SUB to the account in the brokers' plain_acl.yml"
	case d.Permission == "Create":
		return "run mqadmin updateAcl with -a Create for the account and resource, or create the topics yourself"
	}
	return "run mqadmin updateAcl with this permission for the account and resource"
}
