package ban

import (
	"net/netip"
	"strings"
)

// A scoped ban keeps only one user from using a client ID. It is stored as a ban of the client ID
// followed by U+0000 and the user. MQTT forbids that character [MQTT-1.5.4-2], so version 0.6
// stores and shares the entry, but applies it to nobody. That version would drop a new field, and
// then ban the ID for all users.
const scopeSeparator = "\x00"

func scopedKey(clientID, user string) Key { return Key{Client, clientID + scopeSeparator + user} }

// CutUser splits the key of a scoped ban into the key of its client ID and its user, which is empty
// for anonymous clients. It returns any other key unchanged.
func (k Key) CutUser() (plain Key, user string, isScoped bool) {
	if k.Kind == Client {
		k.Value, user, isScoped = strings.Cut(k.Value, scopeSeparator)
	}
	return k, user, isScoped
}

// CheckAuthenticated is like Check, but an empty user means that the client is anonymous, and not
// that its user is still unknown.
func (l *List) CheckAuthenticated(clientID, user string, addr netip.Addr) *Ban {
	b := l.Check(clientID, user, addr)
	if b == nil && user == "" {
		return l.findScoped(clientID, "")
	}
	return b
}

// findScoped returns the active ban of one user's use of a client ID, or nil.
func (l *List) findScoped(clientID, user string) *Ban {
	if l == nil || l.Len() == 0 || clientID == "" {
		return nil
	}
	if b := l.Get(scopedKey(clientID, user)); b != nil && l.isActive(b, l.now().UnixMilli()) {
		return b
	}
	return nil
}

// listWithScoped returns key, followed by the keys of the scoped bans of the same client ID.
func (l *List) listWithScoped(key Key) []Key {
	keys := []Key{key}
	if key.Kind != Client {
		return keys
	}
	for b := range l.All() {
		if plain, _, isScoped := b.CutUser(); isScoped && plain == key {
			keys = append(keys, b.Key)
		}
	}
	return keys
}
