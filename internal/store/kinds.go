package store

import (
	"encoding/base64"
	"iter"
	"slices"
	"strconv"
	"strings"
)

// Several features store their state as sessions, subscriptions or messages with reserved names,
// because nodes of earlier releases carry such records without having to understand them. This file
// owns those names. Other code asks for a kind, or uses the methods of Session, and only the stores
// read Session.Subscriptions.

// SessionKind is what a stored session stands for.
type SessionKind uint8

// The kinds of sessions.
const (
	KindClient  SessionKind = iota
	KindBridge              // the local end of an outgoing bridge
	KindWebhook             // a webhook
	KindProgram             // a subscription of the program that embeds the broker
	KindEvent               // a disconnect event stored in advance as a will; NameKey; QueuedKey
	KindDelayed             // its will is a delayed message; see Delayed.NewKey
)

// The prefixes of reserved client IDs.
const (
	// ConsumerPrefix precedes the name of a bridge, a webhook or a subscription of the program.
	ConsumerPrefix = "$bridge/"
	// WebhookPrefix starts the name of a webhook. The name of a bridge has no slash.
	WebhookPrefix = "webhook/"
	// ProgramPrefix starts the name of a subscription of the program.
	ProgramPrefix = "go/"
	// EventPrefix is safe because a client ID cannot contain U+0000 [MQTT-1.5.4-2].
	EventPrefix = "\x00event/"
	// DelayedMarker is the first byte of a delayed message's key. It never occurs in UTF-8.
	DelayedMarker = 0xFF
)

// The reserved principals. The placeholders begin with a control character, which a password file
// or a token cannot have in a user name.
const (
	// ConsumerPrincipal owns the sessions of consumers.
	ConsumerPrincipal = "$bridge"
	// AnyUser owns an imported session whose user is unknown, until a client resumes it.
	AnyUser = "\x7f(any user)"
	// Importing owns a session until it has been imported completely.
	Importing = "\x7f(importing)"
)

// KindOf returns the kind that a client ID is reserved for.
func KindOf(client string) SessionKind {
	switch name, isConsumer := strings.CutPrefix(client, ConsumerPrefix); {
	case IsDelayedKey(client):
		return KindDelayed
	case strings.HasPrefix(client, EventPrefix):
		return KindEvent
	case !isConsumer:
		return KindClient
	case strings.HasPrefix(name, WebhookPrefix):
		return KindWebhook
	case strings.HasPrefix(name, ProgramPrefix):
		return KindProgram
	}
	return KindBridge
}

// IsDelayedKey reports whether a client ID has KindDelayed. It also accepts the bytes of a key.
func IsDelayedKey[T string | []byte](key T) bool {
	return len(key) == DelayedKeyLength && key[0] == DelayedMarker && key[1] < DelayedLanes
}

// IsConsumer reports whether the broker itself reads the messages of such a session.
func (k SessionKind) IsConsumer() bool {
	return k == KindBridge || k == KindWebhook || k == KindProgram
}

// ConsumerLabel returns what messages call the consumer with the given name, such as "bridge cloud"
// or "webhook alarms".
func ConsumerLabel(name string) string {
	if webhook, ok := strings.CutPrefix(name, WebhookPrefix); ok {
		return "webhook " + webhook
	}
	if subscription, ok := strings.CutPrefix(name, ProgramPrefix); ok {
		return "the program's subscription " + strconv.Quote(subscription)
	}
	return "bridge " + name
}

// IsHidden reports whether such a session belongs to no client, and is not shown to operators.
func (k SessionKind) IsHidden() bool { return k == KindEvent || k == KindDelayed }

// Kind is like KindOf, but allows for a client that uses a consumer's ID on a node without bridges.
func (s *Session) Kind() SessionKind {
	if k := KindOf(s.Client); !k.IsConsumer() || s.Principal == ConsumerPrincipal {
		return k
	}
	return KindClient
}

// RemovedAt returns when a bridge or webhook was found missing from the configuration, in Unix
// milliseconds, or 0. Such a session has no other reason to expire.
func (s *Session) RemovedAt() int64 {
	if k := s.Kind(); (k != KindBridge && k != KindWebhook) || s.ExpiresAt == 0 {
		return 0
	}
	return s.ExpiresAt - 1000*int64(s.Expiry)
}

// FirstID returns the lowest client ID that q can list. It skips the sessions of KindEvent, unless
// the prefix asks for them.
func (q *ClientQuery) FirstID() string {
	if KindOf(q.Prefix) == KindEvent {
		return q.Prefix
	}
	return max(q.Prefix, "\x01")
}

const (
	// ReservedLevel is the first level of the topics and filters that only the broker uses. No
	// release routes, lists or exports them, and no leading wildcard matches them [MQTT-4.7.2-1].
	ReservedLevel = "$mqtt-import"
	// ReceiptPrefix starts the topics of package receipt.
	ReceiptPrefix = ReservedLevel + "/receipt/"
	// ClaimsTopic holds the claims of API requests on their response topics.
	ClaimsTopic = ReceiptPrefix + "claims"
	factPrefix  = ReservedLevel + "/bridge/"
	voidPrefix  = ReservedLevel + "/rewind/"
	endedPrefix = ReservedLevel + "/ended/"
	ownerPrefix = ReservedLevel + "/owner/"
)

// IsReservedTopic reports whether a message was stored without being published. It is a carrier of
// an imported message, or a receipt.
func IsReservedTopic(name string) bool { return strings.HasPrefix(name, ReservedLevel+"/") }

// SubscriptionKind is what a stored subscription stands for.
type SubscriptionKind uint8

// The kinds of subscriptions. All but the first are called pseudo subscriptions.
const (
	KindFilter   SubscriptionKind = iota // a real subscription, which may be shared or P2P
	KindImported                         // see Imported
	KindFact                             // see Fact
	KindVoid                             // see VoidSent2
	KindEnded                            // see EndedFilter
	KindOwner                            // see HolderMark and InheritedID
)

// Kind returns what s stands for.
func (s *Subscription) Kind() SubscriptionKind {
	switch {
	case !IsReservedTopic(s.Filter):
		return KindFilter
	case strings.HasPrefix(s.Filter, factPrefix):
		return KindFact
	case strings.HasPrefix(s.Filter, voidPrefix):
		return KindVoid
	case strings.HasPrefix(s.Filter, endedPrefix):
		return KindEnded
	case strings.HasPrefix(s.Filter, ownerPrefix):
		return KindOwner
	}
	return KindImported
}

func (s *Session) subscriptionsOf(kind SubscriptionKind) iter.Seq[*Subscription] {
	return func(yield func(*Subscription) bool) {
		for i := range s.Subscriptions {
			if sub := &s.Subscriptions[i]; sub.Kind() == kind && !yield(sub) {
				return
			}
		}
	}
}

// Filters yields the session's real subscriptions.
func (s *Session) Filters() iter.Seq[*Subscription] { return s.subscriptionsOf(KindFilter) }

// WithFilters returns a copy of s that has other real subscriptions.
func (s *Session) WithFilters(subs []Subscription) *Session {
	c := *s
	c.Subscriptions = slices.DeleteFunc(slices.Clone(s.Subscriptions), func(sub Subscription) bool { return sub.Kind() == KindFilter })
	c.Subscriptions = append(c.Subscriptions, subs...)
	return &c
}

// Imported is the range of one queue that holds the imported messages of a session; see package
// carrier.
type Imported struct {
	Topic    string
	Queue    Queue
	From, To int64 // To is exclusive
	// Size is 0 after an import. If the carriers hold the session's own earlier backlog (see
	// package renewal), it is their approximate size in bytes.
	Size int
}

// Subscription returns the pseudo subscription that stores b. Start holds both ends of the range.
func (b Imported) Subscription() Subscription {
	ends := []Position{{Queue: b.Queue, Offset: b.From}, {Queue: b.Queue, Offset: b.To}}
	return Subscription{Filter: b.Topic, QoS: 1, Start: ends, ID: uint32(b.Size)} //nolint:gosec // a few megabytes
}

// Query returns a query for the carriers of b.
func (b Imported) Query() *Query {
	return &Query{Filters: []string{b.Topic}, Match: func(name string) bool { return name == b.Topic }}
}

// Scan returns a scan of the backlog's carriers.
func (b Imported) Scan(log PageReader) *Scan {
	return &Scan{Log: log, Query: b.Query(), From: Position{Queue: b.Queue, Offset: b.From}, To: b.To}
}

// Imported returns the part of the session's imported backlog that has not been sent yet. ok is
// false unless the session still has the pseudo subscription.
func (s *Session) Imported() (b Imported, ok bool) {
	for sub := range s.subscriptionsOf(KindImported) {
		if len(sub.Start) != 2 {
			continue
		}
		b = Imported{Topic: sub.Filter, Queue: sub.Start[0].Queue, From: sub.Start[0].Offset, To: sub.Start[1].Offset, Size: int(sub.ID)}
		for _, at := range s.Cursor {
			if at.Queue == b.Queue {
				b.From = max(b.From, at.Offset)
			}
		}
		return b, true
	}
	return b, false
}

// MaxFact is the length of the longest fact, in bytes.
const MaxFact = 48_000

// StaleFact says that an operator has changed a bridge's session, so that its other facts may no
// longer describe the remote broker. Version 0.4 deletes it, like any fact that it does not know.
const StaleFact = "stale 0 0 "

// RolledBackFact says that the remote session may have been used since the facts were
// stored, by the source of a backup or an export, or by the bridge under another name.
const RolledBackFact = "stale 1 0 "

// Fact returns the pseudo subscription that stores a fact, which is a short string about a bridge's
// remote broker. It is as durable as the session, and moves between nodes with it.
func Fact(text string) Subscription {
	return Subscription{Filter: factPrefix + base64.RawURLEncoding.EncodeToString([]byte(text))}
}

// Facts returns the session's facts.
func (s *Session) Facts() (facts []string) {
	for sub := range s.subscriptionsOf(KindFact) {
		if fact, err := base64.RawURLEncoding.DecodeString(sub.Filter[len(factPrefix):]); err == nil {
			facts = append(facts, string(fact))
		}
	}
	return facts
}

// VoidSent2 returns the pseudo subscription that voids an entry of Session.Sent2. That entry never
// moves back, so it would keep a rewound session from getting its QoS 2 messages again. The first
// QoS 2 delivery beyond it makes Sent2 apply again.
func VoidSent2(at Position) Subscription {
	return Subscription{Filter: voidPrefix + strconv.FormatUint(uint64(at.Queue), 16), Start: []Position{at}}
}

// ValidSent2 returns Sent2 without the entries that have been voided.
func (s *Session) ValidSent2() []Position {
	valid := s.Sent2
	for sub := range s.subscriptionsOf(KindVoid) {
		valid = slices.DeleteFunc(slices.Clone(valid), func(at Position) bool { return slices.Contains(sub.Start, at) })
	}
	return valid
}
