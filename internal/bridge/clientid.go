package bridge

import (
	"cmp"
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The remote broker queues messages by client ID. A bridge with a new ID leaves them behind, and
// two bridges with the same ID take them from each other.

const (
	maxPortableID = 23 // every broker accepts an ID of this length [MQTT-3.1.3-5]
	idHashLength  = 8
)

// HostID describes a default client ID. Config.ClientID is then its plain form, which consists of
// the host name and a suffix. Only the bridges of version 0.8 and of a mosquitto.conf use that.
type HostID struct {
	Suffix string
	Unique bool   // a new bridge adds a hash to the plain form
	Seed   uint64 // for that hash, if the broker has no store to keep a random one in
	// Kept makes the bridge go on with the default that it had before, whatever the host name is.
	Kept    bool
	InTopic bool // Config.NotificationTopic is the StateTopic of the ID
}

// StateTopic returns the default notification topic of a bridge.
func StateTopic(clientID string) string { return "$SYS/broker/connection/" + clientID + "/state" }

// chooseClientID returns the configuration with the client ID that the bridge has to use, and the
// fact to store. While clientId is set, the stored default stays, so that the edit can be undone.
func (c *Config) chooseClientID(a *consumer.Attachment) (chosen *Config, fact string) {
	id := c.lastDefaultID(&a.Session.Before, a.Session.Now())
	if c.HostID == nil {
		return c, id.Fact()
	}

	switch last, current := id.ClientID, c.defaultID(id.Seed); {
	case last == current:
	case last == "":
		id.ClientID = current
		a.Log.Info("bridge has chosen its client ID", "bridge", c.Name, "clientId", current)
	case c.HostID.Kept:
		a.Log.Info("bridge keeps its client ID from another host name", "bridge", c.Name, "clientId", last)
	default:
		id.ClientID = current
		a.Log.Warn("the default client ID of a bridge has changed", "bridge", c.Name, "old", last, "new", current,
			"hint", "the remote broker keeps its queued messages for the old ID; unless this machine is a copy of another, "+
				"add this line and reload: "+c.Spelling.Of("clientId=")+last)
	}

	chosen = new(*c)
	chosen.ClientID = id.ClientID
	if c.HostID.InTopic {
		chosen.NotificationTopic = StateTopic(id.ClientID)
	}
	return chosen, id.Fact()
}

// defaultID returns the default for the current host name. The hash covers that name, because the
// copies of a disk image have the same seed.
func (c *Config) defaultID(seed uint64) string {
	if seed == 0 || !c.HostID.Unique {
		return c.ClientID
	}
	sum := sha256.Sum256(fmt.Append(nil, seed, " ", c.ClientID))
	return c.uniquePrefix() + strings.ToLower(base32.StdEncoding.EncodeToString(sum[:])[:idHashLength])
}

// uniquePrefix returns as much of the plain ID as fits before the hash, for operators to recognize.
func (c *Config) uniquePrefix() string {
	return strings.TrimRight(cutID(c.ClientID, maxPortableID-idHashLength-1), "-") + "-"
}

func cutID(id string, length int) string { return strings.ToValidUTF8(id[:min(len(id), length)], "") }

// lastDefaultID returns what the session says about the default ID. A new bridge gets its seed.
func (c *Config) lastDefaultID(s *store.Session, now int64) (id store.BridgeID) {
	host, connected := cmp.Or(c.HostID, &HostID{}), lastConnectedID(s)
	switch stored := s.BridgeID(); {
	case stored != nil:
		id = *stored
		// With our own keys, a cluster of 0.8 used the plain form and left the stored ID as it was.
		// A unique ID still holds, because that node has only stood in during an upgrade.
		if id.Seed == 0 && host.Unique && connected == c.ClientID && !strings.HasPrefix(id.ClientID, c.uniquePrefix()) {
			id.ClientID = connected
		}
	case isNewBridge(s, now):
		id.Seed = cmp.Or(host.Seed, rand.Uint64()|1)
	// Versions up to 0.7 stored only the ID of the last connection, and not whether it was a
	// default. It matters because an upgrade replaces the container too.
	case c.HostID != nil && strings.HasSuffix(connected, host.Suffix):
		id.ClientID = connected
	}

	if imported := s.ImportedBridgeID(); imported != nil {
		// An ID of another form, such as mosquitto's, does not make this a bridge of 0.8.
		if imported.Seed != 0 || imported.ClientID == "" || strings.HasSuffix(imported.ClientID, host.Suffix) {
			id.Seed = imported.Seed
		}
		id.ClientID = imported.ClientID
	}
	return id
}

func lastConnectedID(s *store.Session) (id string) {
	for _, text := range s.Facts() {
		if f, _ := parseFact(text); f.kind == factCurrent {
			_, id, _ = strings.Cut(f.text, " ") // see sessionAt
		}
	}
	return id
}

// isNewBridge reports whether no release has run the bridge. The earliest ones stored no facts. But
// a recent session has none either if an attempt to attach has failed, or two nodes start at once.
func isNewBridge(s *store.Session, now int64) bool {
	_, imported := s.Imported()
	isRecent := s.Client == "" || now-s.Created < time.Minute.Milliseconds()
	return (isRecent || imported) && !slices.ContainsFunc(s.Facts(), showsRun)
}
