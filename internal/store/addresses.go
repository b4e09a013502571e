package store

import (
	"iter"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// Addresses lists the topics of a record that has more than one. Only a RocketMQ application can
// send such a message, by listing LMQs as it would for the Java proxy. The list is immutable once
// it is in a record.
//
// The record still has one position, so a session or group gets it once, on one of these topics.
// The first is the topic that the store puts into the record. It is preferred, because nodes of
// version 0.8 know no other, and an ordered group must use the same topic on all nodes.
type Addresses struct {
	// ShownAs is the Record.ShownAs of the Private topics.
	ShownAs *string

	// Each entry is an AddressKind, a topic and a NUL. A single string takes no more memory than
	// the message's properties, and lets a subscriber find its topic with a substring search.
	list  strings.Builder
	count int
}

// AddressKind says who gets a topic of Addresses.
type AddressKind byte

// The kinds of addresses.
const (
	// Plain is for all matching filters.
	Plain AddressKind = iota + 1
	// Private is like Plain, but is shown to clients as Addresses.ShownAs if that is set.
	Private
	// Slashed is a topic such as t/r1/, which the Java proxy does not distinguish from t/r1. It is
	// only for the filters that end in a slash, and adding it also adds t/r1 as Plain.
	Slashed
)

// Address is an element of Addresses.
type Address struct {
	Topic string
	Kind  AddressKind
	Order int // an earlier address has a lower value, and the first one has 0
}

// EndsInSlash reports whether a filter can match an address of the kind Slashed.
func EndsInSlash(filter string) bool { return strings.HasSuffix(filter, "/") }

// Add appends a valid topic name.
func (as *Addresses) Add(name []byte, kind AddressKind) {
	as.list.WriteByte(byte(kind))
	as.list.Write(name)
	as.list.WriteByte(0)
	as.count++
}

// Len returns the number of calls to Add. as may be nil.
func (as *Addresses) Len() int {
	if as == nil {
		return 0
	}
	return as.count
}

// Size returns the approximate memory of the list, which may be nil, in bytes.
func (as *Addresses) Size() int {
	if as == nil {
		return 0
	}
	return as.list.Cap()
}

// All returns the addresses in order.
func (as *Addresses) All() iter.Seq[Address] { return as.containing("") }

// containing returns the addresses of the entries that contain text.
func (as *Addresses) containing(text string) iter.Seq[Address] {
	return func(yield func(Address) bool) {
		list := as.list.String()
		for from := 0; from < len(list); {
			i := strings.Index(list[from:], text)
			if i < 0 {
				return
			}
			from += strings.LastIndexByte(list[from:from+i], 0) + 1
			end := from + strings.IndexByte(list[from:], 0)
			a := Address{Topic: list[from+1 : end], Kind: AddressKind(list[from]), Order: from}
			if a.Kind == Slashed {
				if !yield(Address{Topic: a.Topic[:len(a.Topic)-1], Kind: Plain, Order: from}) {
					return
				}
				a.Order++
			}
			if !yield(a) {
				return
			}
			from = end + 1
		}
	}
}

// Find returns the first address that filter matches and that mayRead accepts, or else the first
// that filter matches. A nil mayRead accepts all topics.
func (as *Addresses) Find(filter string, mayRead func(name string) bool) (first Address, found bool) {
	for a := range as.containing(longestLiteral(filter)) {
		switch {
		case (a.Kind == Slashed && !EndsInSlash(filter)) || !topic.Match(filter, a.Topic):
		case mayRead == nil || mayRead(a.Topic):
			return a, true
		case !found:
			first, found = a, true
		}
	}
	return first, found
}

// longestLiteral returns text that occurs in every topic that filter matches.
func longestLiteral(filter string) (longest string) {
	// The filter a/# also matches a.
	for part := range strings.SplitSeq(strings.TrimSuffix(strings.TrimSuffix(filter, "#"), "/"), "+") {
		if len(part) > len(longest) {
			longest = part
		}
	}
	return longest
}

// At returns a copy of r with the topic of one of its addresses.
func (r *Record) At(a Address) Record {
	c := *r
	c.Topic, c.ShownAs = a.Topic, nil
	if a.Kind == Private {
		c.ShownAs = r.Addresses.ShownAs
	}
	return c
}

// For returns r with the topic on which a subscription gets it; see Addresses.Find. It returns r
// itself if that has the right topic, or if filter matches none.
func (r *Record) For(filter string, mayRead func(name string) bool) *Record {
	if r.Addresses == nil {
		return r
	}
	if a, found := r.Addresses.Find(filter, mayRead); found && a.Topic != r.Topic {
		return new(r.At(a))
	}
	return r
}

// Select returns r with a topic that the reader wants, or nil if it wants none. Only the first
// match of each filter counts, so that a reader that divides a filter's topics among several
// queries finds r in just one of them.
func (q *Query) Select(r *Record) *Record {
	if q.Match(r.Topic) {
		return r
	}
	if r.Addresses == nil {
		return nil
	}
	for _, filter := range q.Filters {
		if a, found := r.Addresses.Find(filter, nil); found && q.Match(a.Topic) {
			return new(r.At(a))
		}
	}
	return nil
}
