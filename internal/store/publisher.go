package store

import (
	"strings"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"
)

// Publisher identifies who published a message. It comes from the authenticated connection and
// never from the content of a packet. It is zero for the messages of operators and RocketMQ
// applications, and for those that version 0.3 or earlier stored.
type Publisher struct {
	Client string
	User   string // empty for an anonymous client
}

// MaxPublisherName is the length in bytes of the longest client ID or user name that is stored
// whole. Without a limit, a client could add 128 KiB to each of its messages.
const MaxPublisherName = 1024

// NewPublisher returns the Publisher for a client ID and a user. It shortens a name that is longer
// than MaxPublisherName. The result is still longer than that, so it never equals a whole name.
func NewPublisher(client, user string) Publisher {
	return Publisher{Client: shortenName(client), User: shortenName(user)}
}

func shortenName(name string) string {
	if len(name) <= MaxPublisherName {
		return name
	}
	n := MaxPublisherName
	for n < min(len(name), MaxPublisherName+utf8.UTFMax) && !utf8.RuneStart(name[n]) {
		n++
	}
	return name[:n] + "…"
}

// Size returns the total length of both names in bytes.
func (p Publisher) Size() int { return len(p.Client) + len(p.User) }

// Clone returns a copy of p that does not keep the memory of its record alive.
func (p Publisher) Clone() Publisher {
	return Publisher{Client: strings.Clone(p.Client), User: strings.Clone(p.User)}
}

// OriginOf returns the Message.Origin for a client ID.
func OriginOf(client string) uint64 { return xxhash.Sum64String(client) }
