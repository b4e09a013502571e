package store

import (
	"encoding/base64"
	"strconv"
	"strings"
)

// This file holds the reserved names that record who owns a session. Version 0.8 carries all of
// them without acting on them.

const (
	holderPrefix    = ownerPrefix + "holder/"
	inheritedPrefix = ownerPrefix + "inherited/"
	// No event has this prefix, because the hash that follows EventPrefix contains no slash.
	namePrefix = EventPrefix + "name/"
)

// Owners is implemented by the stores that several nodes share.
type Owners interface {
	// ConnectedAs returns the principal with which a client is connected to any node, even if it
	// has no stored session. It does not block.
	ConnectedAs(client string) (principal string, connected bool, err error)
}

// NameKey returns the ID of the hidden session that exists once a user has connected with its name
// as the client ID. That session has neither an expiry interval nor an expiry time, so it is not
// counted and never expires.
func NameKey(user string) string { return namePrefix + user }

// HolderMark returns the pseudo subscription which says that a session has been used by whoever
// holds a user name since the deletion with the given version.
func HolderMark(user string, deletion int64) Subscription {
	return Subscription{Filter: holderPrefix + base64.RawURLEncoding.EncodeToString([]byte(user)), Since: deletion}
}

// HolderMark returns the deletion in the HolderMark for the session's principal, or 0.
func (s *Session) HolderMark() (deletion int64) {
	for sub := range s.subscriptionsOf(KindOwner) {
		if sub.Filter == HolderMark(s.Principal, 0).Filter {
			return sub.Since
		}
	}
	return 0
}

// InheritedID returns the pseudo subscription which says that the incoming QoS 2 message with the
// given packet ID was sent by the session's previous user.
func InheritedID(id uint16) Subscription {
	return Subscription{Filter: inheritedPrefix + strconv.Itoa(int(id))}
}

// InheritedIDs returns the packet IDs for which the session has an InheritedID.
func (s *Session) InheritedIDs() (ids []uint16) {
	for sub := range s.subscriptionsOf(KindOwner) {
		text, isInherited := strings.CutPrefix(sub.Filter, inheritedPrefix)
		if id, err := strconv.ParseUint(text, 10, 16); isInherited && err == nil {
			ids = append(ids, uint16(id))
		}
	}
	return ids
}
