package model

import (
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// history is what the clients and the operator did and saw. It is the only input of the oracle.
//
// A client often cannot know when a request took effect, or whether it did. The history therefore
// has spans instead of times, and distinguishes what is certain from what is possible.
type history struct {
	setup, settings step // the declarations "world" and "broker"
	bridge, remote  step
	commands
	provisioning

	sites       []*site // the broker under test, followed by the remote brokers of its bridge
	devices     []*device
	programs    []*program
	messages    []*message // indexed by message.id
	linkFaults  spans
	bridgeDials []instant
	repaired    instant // the script had ended
	drained     instant // the faults had ended, and all clients had had time to catch up
	end         instant

	diagnoses  []*diagnosis
	warned     []warning
	values     []*setting
	consumers  []*consumer
	unreported []*consumer // they had been removed, but no problem said so

	bridgeResets spans         // the operator restarted the bridge, or replaced its state
	bridgeDrain  time.Duration // how long the bridge may need to forward all messages
	unwitnessed  spans         // a move may have lost the local witness's backlog or session

	webhookFaults spans
	webhookResets spans      // the operator restarted the webhook or the handler
	rejections    []*posting // the messages that dropRejected applies to
	postings      []*posting
	events        []clientEvent // without the duplicates that the webhook adds
}

// A site is one broker, which may consist of several nodes.
type site struct {
	name      string
	clustered bool
	membership

	queuesQoS0 bool // it has queueQos0 at some time

	faults      spans // a node was down, or something that it depends on
	outages     spans // a node was down, or could not reach RocketMQ
	unreachable spans // no node could reach RocketMQ
	fills       spans // another program had filled its disk
	quotas      spans // the fills that were quotas
	slowSyncs   spans // the syncs of its log were slow
	shortages   spans // its nodes were close to memoryLimit
	slowViews   spans // its nodes read the retained message log slowly
	drains      spans // a drain may have been disconnecting clients
	crashes     spans // a node was found to have lost power
	starts      spans // a node became ready
	migrations  spans
	restores    spans
	rollbacks   spans // from an older backup to its restore
	damages     spans // its disk was damaged, and then repaired
	relapses    spans // a restore or a repair undid the acknowledgments of this time
	unordered   spans // a node ran without orderedGroups
	cancels     spans // the operator canceled all delayed messages
	truncations spans // RocketMQ lost the end of the retained log, or new carriers
	deletions   spans // at the end of each, RocketMQ deleted what was stored before its start
	rewinds     rewinds

	dropped   map[string]int // the broker's counters, summed over all of its processes
	drops     spans          // between two readings, one of these counters rose
	uncounted spans          // from the last reading of some counters until they vanished

	retained map[string]string // the start of each topic's value, at the end of a run with a bridge
	listed   []listed          // the retained messages and the newest messages at the end of a run
}

// A listed message is one that the API has shown to the operator.
type listed struct {
	message      *message
	client, user string
}

// A device is a client ID and its fixed properties.
type device struct {
	name      string
	site      *site
	version   mqtt.Version
	expiry    time.Duration // of its sessions
	window    int           // Receive Maximum
	maxPacket int
	noLocal   bool
	stored    bool // its user is a stored one, and is not in the password file

	grants      []grant
	bans        spans
	purges      []purge
	disownings  spans // the rollbacks that may have removed its state, because its user was deleted
	kicks       spans // the operator may have disconnected it
	skips       spans // it sent a message that is too large
	actions     []action
	absences    spans // it was not connected, not reading or not acknowledging
	connections []*connection
	sessions    []*session
}

// An action is a request to disconnect a device, or to delete its session.
type action struct {
	span
	request string
	err     error
}

// A purge is a ban with that option.
type purge struct {
	span              // the ban
	confirmed instant // when the API reported success, or never
}

// A grant lists the first-level topics that a device may use, with one letter for each.
type grant struct {
	span
	read, write string
}

type connection struct {
	opened  span          // from CONNECT to CONNACK
	connack *mqtt.Connack // nil if none arrived
	session *session      // nil unless the connection was accepted
	resumes *session      // the session that the client asked for
	node    *incarnation
	clean   bool
	will    *message
	login   *login // nil unless the device has a stored user
	markers []*marker

	ended  span // contains the moment at which the broker saw the end
	ending ending
	reason mqtt.ReasonCode // in the broker's DISCONNECT

	endedIdle bool // a step ended it while the brokers had nothing to do
	drained   bool // it was open when a drain of its node began to disconnect clients

	skipped instant // when an MQTT 3 client first sent a message that gets no answer, or 0
}

type ending int

const (
	lost         ending = iota // the client vanished, or connected again
	disconnected               // the client sent DISCONNECT
	closed                     // the broker closed the connection
)

type session struct {
	device        *device
	expiry        time.Duration
	connections   []*connection
	subscriptions []*subscription
	deliveries    []*delivery
	unidentified  spans // deliveries with QoS 1 or 2 that name no message, such as empty ones
}

func (s *session) lastConnection() *connection { return s.connections[len(s.connections)-1] }

// A subscription is the result of one SUBSCRIBE.
type subscription struct {
	session *session
	via     *connection
	name    string // as sent, which includes the group
	filter  string
	qos     byte
	id      uint32
	replay  time.Duration // how far back it asks for earlier messages
	renews  bool          // the session may already have had a subscription of this name

	requested span // from SUBSCRIBE to SUBACK
	refused   bool
	possible  span
	certain   span

	unsubscribed bool            // an UNSUBSCRIBE ended the span certain
	inherits     []*subscription // the ended subscriptions whose backlogs it may have taken over
}

func (s *subscription) shared() bool { return s.name != s.filter }

// hasBacklog reports whether messages wait for s in its own session.
func (s *subscription) hasBacklog() bool { return (s.qos > 0 || s.keepsQueued()) && !s.shared() }

func (s *subscription) inherit(ended []*subscription) {
	s.inherits = append(s.inherits, where(ended, func(e *subscription) bool { return !slices.Contains(s.inherits, e) })...)
}

type message struct {
	id     int
	from   *device
	topic  string
	qos    byte
	retain bool
	size   int // 0 if it clears a retained message
	expiry time.Duration
	delay  time.Duration // for $delayed, or the Will Delay Interval

	maxExpiry time.Duration // maxMessageExpiry, if it applies; it counts from the publication

	willOf   *connection
	via      *connection // the connection that first carried it
	sent     span        // from the first transmission to the last
	copies   int         // the number of transmissions
	users    []string    // the user of each
	answered instant
	code     mqtt.ReasonCode

	damaged      bool // one of its records was in a damaged block
	mayReappear  bool // it is a will or a delayed message, and the record of its end was damaged
	beforeImport bool // it was published on a new broker, which did not have the sessions yet

	receipt     bool
	position    string
	correlation []byte

	fate // filled in by the oracle
}

func (m *message) String() string {
	kind := "message"
	if m.willOf != nil {
		kind = "will"
	}
	return fmt.Sprintf("%s %d (%s to %s, QoS %d, at %v)", kind, m.id, m.from.name, m.topic, m.qos, m.sent.from)
}

func (m *message) delayed() bool { return m.delay > 0 && m.willOf == nil }

// A delivery is a PUBLISH that a client received.
type delivery struct {
	message  *message
	session  *session
	via      *connection
	sent     span // longer than an instant if the client had stopped reading
	qos      byte
	retained bool
	dup      bool
	repeat   bool // its QoS 2 exchange was already open, so the application did not see it again
	ids      []uint32
	provenance

	routes []*subscription // the subscriptions that can explain it; filled in by the oracle
}
