package admin

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// Event records something that happened to a client, or an operator's action.
//
// Code and About are texts for people. Decisions must rely on ReasonCode, Fields and Target
// instead. A client's event gets its texts when it is read, and an action when it is logged.
type Event struct {
	ID      int64     `json:"id" doc:"Increases by one with each event on its node."`
	Time    time.Time `json:"time" doc:"When the event occurred."`
	What    string    `json:"what" doc:"The kind of event: disconnected, another node died, another node stopped, another node returned, the name of an operator's action, or the log message for a client problem, such as client refused, publish refused, subscription refused, message not sent, message not retained or backlog lost."`
	Client  string    `json:"client,omitempty" doc:"The client ID, cut at 256 bytes."`
	User    string    `json:"user,omitempty" doc:"The client's user, or the operator who acted."`
	Address string    `json:"address,omitempty" doc:"The address of the client or the operator."`
	By      string    `json:"by,omitempty" enum:"client,server,network" doc:"Who closed the connection."`
	Code    string    `json:"code,omitempty" doc:"The MQTT 5 reason code."`
	Reason  string    `json:"reason,omitempty" doc:"Why it happened, or the result of an operator's action."`
	About   string    `json:"about,omitempty" doc:"Further details, such as the topic."`
	Hint    string    `json:"hint,omitempty" doc:"A suggested remedy."`
	Count   int       `json:"count" doc:"The number of occurrences. Identical refusals within 10 s are always one event. Other repeats are merged if fold is set or the node runs out of room for events, and the remaining fields then describe the newest one."`

	ReasonCode mqtt.ReasonCode `json:"reasonCode,omitempty" doc:"The number in code. Absent if it is 0."`
	Fields     []EventField    `json:"fields,omitempty" doc:"The details of a client's event, or remarks on an action, with the names that they have in the log. Absent if the node runs version 0.6."`
	Target     *Target         `json:"target,omitempty" doc:"The clients or users that an action was applied to. Absent if the node runs version 0.6."`

	ByOperator bool `json:"byOperator,omitempty" doc:"The event is an operator's action."`

	First *time.Time `json:"first,omitempty" doc:"The time of the first occurrence, if there are several."`
	Last  *time.Time `json:"last,omitempty" doc:"The time of the last occurrence, if there are several."`

	NodeID   string `json:"nodeId,omitempty" doc:"The ID of the node that recorded the event. Absent on a standalone broker."`
	NodeName string `json:"nodeName,omitempty" doc:"The name of that node."`

	peer    netip.AddrPort // the client's address
	hasCode bool           // ReasonCode was sent or received, even if it is 0
	churn   bool           // the client changes its ID; see churn
	first   time.Time      // the time of the first occurrence
	last    time.Time      // the time of the last occurrence
	hash    uint64         // see foldHash
	details details
	// The remaining fields are for refusals only.
	key      repetition
	variants int // the number of later events that differ from this one only in their subject
}

// EventField is one detail of an event.
type EventField struct {
	Name  string `json:"name" doc:"The name of the log field, such as topic or rule."`
	Value string `json:"value" doc:"Its value. Text from a client is cut at 256 bytes."`
}

// disconnected is the Event.What of the end of a connection.
const disconnected = "disconnected"

// The values of Event.By.
const (
	ByNetwork = "network"
	ByClient  = "client"
	ByServer  = "server"
)

// eventOf copies a report, whose strings may be parts of a large buffer.
func eventOf(r *session.Report, d *details) Event {
	e := Event{
		What: r.What, Client: cloneTruncated(r.Client), User: cloneTruncated(r.Principal), peer: r.Peer.Addr,
		Reason: cloneTruncated(r.Error.Reason), ReasonCode: r.Error.Code, hasCode: r.Error.Code != mqtt.Success,
		Hint: d.hint, details: d.clone(),
	}
	for i := 0; i+1 < len(r.Error.LogFields); i += 2 {
		name, _ := r.Error.LogFields[i].(string)
		switch value := r.Error.LogFields[i+1]; name {
		case "hint": // detailsOf has read it
		case "user":
			e.User = cloneTruncated(fmt.Sprint(value))
		default:
			e.Fields = append(e.Fields, EventField{name, cloneTruncated(fmt.Sprint(value))})
		}
	}
	return e
}

// formatted returns a copy of a stored event with its texts. Thousands of connections may end at
// once, and few of their events are ever read.
func (e *Event) formatted() Event {
	out := *e
	out.Address = e.address()
	if e.hasCode {
		out.Code = e.ReasonCode.String()
	}
	if !e.ByOperator && len(e.Fields) > 0 {
		out.About = FormatFields(e.Fields)
	}
	if e.Hint == "" && e.churn {
		out.Hint = churnHint
	}
	return out
}

func (e *Event) address() string {
	if e.peer.IsValid() {
		return e.peer.String()
	}
	return e.Address
}

// FormatFields returns a text such as "topic=a/b limit=10".
func FormatFields(fields []EventField) string {
	pairs := make([]string, len(fields))
	for i, f := range fields {
		pairs[i] = f.Name + "=" + f.Value
	}
	return strings.Join(pairs, " ")
}

// adoptCode fills in the ReasonCode of an event from another node. Version 0.6 sends only the text,
// which begins with the number.
func (e *Event) adoptCode() {
	if e.ReasonCode == mqtt.Success {
		_, _ = fmt.Sscanf(e.Code, "0x%X", &e.ReasonCode) // an event without a code keeps 0
	}
}

// Subject returns the client of a refusal or a disconnect, as a problem would name it.
func (e *Event) Subject() health.Subject {
	return health.Subject{Kind: health.ClientSubject, Name: e.Client, User: e.User, Cause: refusalCauses[e.ReasonCode]}
}

// IsRefusedConnect reports whether the event is a failed attempt to connect.
func (e *Event) IsRefusedConnect() bool { return e.What == session.ReportRefused }

// IsDisconnect reports whether the event is the end of a connection.
func (e *Event) IsDisconnect() bool { return e.What == disconnected }

// IsNormalDisconnect reports whether the client has left with the reason code 0.
func (e *Event) IsNormalDisconnect() bool { return e.By == ByClient && e.ReasonCode == mqtt.Success }

// Latest returns the time of the last occurrence.
func (e *Event) Latest() time.Time {
	if e.Last != nil {
		return *e.Last
	}
	return e.Time
}
