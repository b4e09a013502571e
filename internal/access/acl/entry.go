// Package acl says what a client may publish and read: by the rules of a file in mosquitto's form, and by those that its login brings.
package acl

// Entry is one rule about one client or many: whether they may do something with the topics of a filter.
type Entry struct {
	Allow   bool
	Actions Action
	Filter  string // a topic filter; %c and %u in it stand for the client id and the user name, one of them in a level. See CheckFilter
	Exact   bool   // only a subscription with this very filter is meant; %c and %u stand for themselves
	All     bool   // every topic, those that begin with $ too; Filter is not looked at
	Where   string // names the rule for people: "acl.conf:12", "token of device-7"
}

// Action is a set of what can be done with a topic.
type Action uint8

// Actions.
const (
	Publish Action = 1 << iota
	Read           // subscribe, and receive
)
