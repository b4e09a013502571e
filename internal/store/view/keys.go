package view

import (
	"encoding/binary"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Key prefixes of a view. Numbers are big endian so that they sort correctly. Names are
// length-prefixed so that no name is a prefix of another. Other letters belong to the owner of the
// view: store/local uses 0 c f i m n o v x y, and store/sessionlog uses a b c d f h l p t u v.
//
//	"s" client part   a session; part is 0 head, 1 progress, 2 subscription,
//	                  3 received packet ID, 4 outgoing QoS 2 message, 5 Sent2 of a queue,
//	                  6 will, 7 pending intent
//	"g" filter part   a group; part is 0 head, 1 member, 2 started QoS 2 delivery,
//	                  3 messages that were sent early
//	"e" time client   index of sessions by expiry time
//	"w" time client   index of wills by due time
//	"k" run client    index of connected sessions by run
//	"r" run           the last checkpoint of a run
//	"q" queue         the bookmark for a queue (bookmarks.go)
const (
	keySession    = 's'
	keyGroup      = 'g'
	keyExpiry     = 'e'
	keyConnected  = 'k'
	keyCheckpoint = 'r'
	keyWill       = 'w'
	keyBookmark   = 'q'
)

// The byte after the name in a session or group key.
const (
	partHead     byte = 0
	partProgress byte = 1
	partFilter   byte = 2
	partReceived byte = 3
	partQoS2     byte = 4
	partSent2    byte = 5
	partWill     byte = 6
	partPending  byte = 7
	partMember   byte = 1
	partStarted  byte = 2
	partEarly    byte = 3
)

// namePrefix appends the common prefix of all keys of one session or group to b.
func namePrefix(b []byte, kind byte, name string) []byte {
	b = append(b, kind)
	b = binary.BigEndian.AppendUint16(b, uint16(len(name)))
	return append(b, name...)
}

// splitName splits a key that starts with a namePrefix into the name and the remainder.
func splitName(key []byte) (name, rest []byte) {
	if len(key) < 3 {
		return nil, nil
	}
	n := int(binary.BigEndian.Uint16(key[1:]))
	if len(key) < 3+n {
		return nil, nil
	}
	return key[3 : 3+n], key[3+n:]
}

func sessionKey(client string, part byte) []byte {
	return append(namePrefix(make([]byte, 0, len(client)+8), keySession, client), part)
}

func filterKey(client, filter string) []byte {
	return append(sessionKey(client, partFilter), filter...)
}

func idKey(client string, part byte, id uint16) []byte {
	return binary.BigEndian.AppendUint16(sessionKey(client, part), id)
}

func sent2Key(client string, q store.Queue) []byte {
	return binary.BigEndian.AppendUint64(sessionKey(client, partSent2), uint64(q))
}

func groupKey(filter string, part byte) []byte {
	return append(namePrefix(make([]byte, 0, len(filter)+16), keyGroup, filter), part)
}

func memberKey(filter, client string) []byte {
	return append(groupKey(filter, partMember), client...)
}

func startedKey(filter string, p store.Position) []byte {
	b := binary.BigEndian.AppendUint64(groupKey(filter, partStarted), uint64(p.Queue))
	return binary.BigEndian.AppendUint64(b, uint64(p.Offset))
}

// NumberKey returns the key for a number and, for kinds of keys that have one, a client ID.
func NumberKey(kind byte, n int64, client string) []byte {
	b := append(make([]byte, 0, 9+len(client)), kind)
	b = binary.BigEndian.AppendUint64(b, uint64(n))
	return append(b, client...)
}

func bookmarkKey(q store.Queue) []byte {
	return binary.BigEndian.AppendUint64([]byte{keyBookmark}, uint64(q))
}

// SplitNumber is the inverse of NumberKey.
func SplitNumber(key []byte) (n int64, rest []byte) {
	if len(key) < 9 {
		return 0, nil
	}
	return int64(binary.BigEndian.Uint64(key[1:])), key[9:]
}

// parseStartedPosition decodes the position at the end of a key made by startedKey.
func parseStartedPosition(b []byte) (store.Position, bool) {
	if len(b) != 16 {
		return store.Position{}, false
	}
	return store.Position{Queue: store.Queue(binary.BigEndian.Uint64(b)), Offset: int64(binary.BigEndian.Uint64(b[8:]))}, true
}
