// Package acl decides which topics a client may publish to and read. The rules come from an ACL
// file in mosquitto's format, and from the authentication method that accepted the client.
package acl

// Entry is one rule. It allows or denies some actions on the topics that match a filter.
type Entry struct {
	Allow   bool
	Actions Action
	// Filter is a topic filter in which %c is replaced by the client ID and %u by the user name. A
	// level may contain at most one placeholder. See CheckFilter.
	Filter string
	// Exact restricts the rule to a subscription with exactly this filter. It disables
	// placeholders, except in a pattern of the ACL file.
	Exact bool
	// All makes the rule match every topic, including those that begin with $. Filter is ignored.
	All bool
	// Source identifies the rule in messages, for example "acl.conf:12" or "token of device-7".
	Source string
}

// Action is a set of operations on a topic.
type Action uint8

// The operations that a rule can allow or deny.
const (
	Publish Action = 1 << iota
	Read           // subscribe and receive
	// Consume is for filters that begin with $share/. It allows joining such a group, and reading
	// the topics through that group only.
	Consume
)
