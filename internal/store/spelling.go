package store

import (
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// Spelling says whether a Record also belongs to its topic with a trailing slash.
//
// The Java proxy treats t/r1 and t/r1/ as one topic, so an application that names only their LMQ
// means both. Its record has the topic t/r1. Filters that end in a slash, such as t/r1/ and t/+/,
// get a copy with the topic t/r1/. No filter gets both, and a session gets only one of them.
type Spelling byte

// The spellings.
const (
	Exact Spelling = iota
	AlsoWithSlash
)

// EndsInSlash reports whether a topic or filter is spelled like the result of Record.WithSlash.
func EndsInSlash(name string) bool { return strings.HasSuffix(name, "/") }

// WithSlash returns the copy of a record whose Spelling is AlsoWithSlash.
func (r *Record) WithSlash() *Record {
	c := *r
	c.Topic, c.Spelling = r.Topic+"/", Exact
	return &c
}

// SpelledFor returns the spelling of r that a subscription to filter gets, if it gets r at all.
func (r *Record) SpelledFor(filter string) *Record {
	if r.matchesWithSlash(filter) {
		return r.WithSlash()
	}
	return r
}

func (r *Record) matchesWithSlash(filter string) bool {
	return r.Spelling == AlsoWithSlash && EndsInSlash(filter) && topic.Match(filter[:len(filter)-1], r.Topic)
}

// Select returns the spelling of r that the reader wants, or nil if it wants none. A reader that
// wants both gets r itself.
func (q *Query) Select(r *Record) *Record {
	if q.Match(r.Topic) {
		return r
	}
	if r.Spelling == AlsoWithSlash && slices.ContainsFunc(q.Filters, r.matchesWithSlash) {
		if c := r.WithSlash(); q.Match(c.Topic) {
			return c
		}
	}
	return nil
}
