// Package ban keeps the list of banned client IDs, users and networks.
//
// Package replica stores the list and merges the changes of other nodes. A lifted ban is kept as a
// tombstone for as long as an older version could still arrive and reinstate the ban.
package ban

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"time"
	"unicode/utf8"
)

// Kind is what a ban matches.
type Kind string

// The kinds of bans.
const (
	Client  Kind = "client"
	User    Kind = "user"
	Address Kind = "address" // an IP address or a network
)

const (
	// MaxEntries is the maximum number of bans and tombstones combined.
	MaxEntries = 100_000
	// maxAutomatic is the list size at which the broker stops adding automatic bans, so that there
	// is always room for operators' bans.
	maxAutomatic = MaxEntries / 2

	maxValue  = 1024 // bytes
	maxReason = 256  // bytes

	// tombstoneTime is how long a tombstone is kept. A node that is down for longer may restore a
	// lifted ban.
	tombstoneTime = 30 * 24 * time.Hour
)

// Errors that callers can test for.
var (
	ErrInvalid  = errors.New("invalid ban")
	ErrFull     = fmt.Errorf("the list has reached its maximum of %d entries", MaxEntries)
	ErrNotFound = errors.New("there is no such ban")
)

// Key identifies a ban.
type Key struct {
	Kind  Kind   `json:"kind"`
	Value string `json:"value"`
}

// NewKey validates a key and normalizes its value.
func NewKey(kind Kind, value string) (Key, error) {
	switch {
	case value == "" || len(value) > maxValue || !utf8.ValidString(value):
		return Key{}, fmt.Errorf("%w: the value must be 1 to %d bytes of UTF-8", ErrInvalid, maxValue)
	case kind == Client || kind == User:
		return Key{kind, value}, nil
	case kind != Address:
		return Key{}, fmt.Errorf("%w: the kind must be client, user or address", ErrInvalid)
	}
	network, err := ParseNetwork(value)
	switch {
	case err != nil:
		return Key{}, fmt.Errorf("%w: want an IP address, or a network such as 10.0.0.0/8", ErrInvalid)
	case network.IsSingleIP():
		return Key{Address, network.Addr().String()}, nil
	}
	return Key{Address, network.String()}, nil
}

// ParseNetwork parses an IP address or a network. It converts IPv4-mapped addresses to IPv4.
func ParseNetwork(s string) (netip.Prefix, error) {
	if addr, err := netip.ParseAddr(s); err == nil {
		addr = addr.Unmap().WithZone("")
		return addr.Prefix(addr.BitLen())
	}
	network, err := netip.ParsePrefix(s)
	if err != nil || !network.Addr().Is4In6() {
		return network.Masked(), err
	}

	// A short length counts the bits of the IPv4 address. As IPv6, ::ffff:10.0.0.0/8 would be ::/8.
	const mappedBits = 96
	bits := network.Bits()
	if bits >= mappedBits {
		bits -= mappedBits
	}
	return network.Addr().Unmap().Prefix(bits)
}

// Compare orders keys by kind, then by value.
func (k Key) Compare(other Key) int {
	return cmp.Or(cmp.Compare(k.Kind, other.Kind), cmp.Compare(k.Value, other.Value))
}

// Ban is one entry of the list. Its JSON encoding is a stored format. Times are Unix milliseconds.
// A Ban is not modified once it is in the list.
type Ban struct {
	Key
	Reason string `json:"reason,omitempty"`
	By     string `json:"by,omitempty"`
	// the creation time, increased if needed to exceed earlier versions
	Version int64 `json:"version"`
	Expires int64 `json:"expires,omitempty"` // 0 means never
	Lifted  bool  `json:"lifted,omitempty"`
	Keep    int64 `json:"keep,omitempty"` // when to delete the entry; 0 means never
	// Purge removes the wills, delayed messages and retained messages of the client or user.
	// Version 0.3 ignores this field, and omits it when it shares the ban again. The complete
	// ban still wins in compare.
	Purge bool `json:"purge,omitempty"`
	// StoreExpires replaces Expires and Keep on a standalone node; see List.UseStoreClock.
	StoreExpires int64 `json:"storeExpires,omitempty"`
}

// compare orders the versions of one ban. It breaks ties by content, because two nodes may have
// chosen the same version number.
func (b *Ban) compare(other *Ban) int {
	return cmp.Or(cmp.Compare(b.Version, other.Version), cmp.Compare(fmt.Sprint(*b), fmt.Sprint(*other)))
}

// supersede makes b the version that follows old. old may be nil.
func (b *Ban) supersede(old *Ban, now int64) {
	b.Version, b.Keep = max(now, 1), b.Expires
	if old == nil {
		return
	}
	b.Version = max(now, old.Version+1)
	if b.Lifted || b.Expires != 0 { // b must be kept longer than any node's copy of the old version
		b.Keep = max(b.Expires, cmp.Or(old.Keep, now+tombstoneTime.Milliseconds()))
	}
}

func (b *Ban) valid() bool {
	key, err := NewKey(b.Kind, b.Value)
	return err == nil && key == b.Key && b.Version > 0 && len(b.Reason) <= maxReason && len(b.By) <= maxValue
}

func (b *Ban) encode() string {
	line, _ := json.Marshal(b) // strings and integers always encode
	return string(line)
}

func parse(line []byte) (*Ban, bool) {
	b := new(Ban)
	return b, json.Unmarshal(line, b) == nil && b.valid()
}
