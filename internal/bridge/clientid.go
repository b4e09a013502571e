package bridge

import (
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
)

// HostID describes a default client ID, which consists of the host name and a suffix. The remote
// broker queues messages by client ID, so a bridge with a new one leaves them behind.
type HostID struct {
	Suffix string
	// Kept makes the bridge go on with the default that it had before, whatever the host name is.
	Kept    bool
	InTopic bool   // Config.NotificationTopic is the StateTopic of the ID
	Setting string // what precedes the ID in the line that sets it, such as "bridge.up.clientId="
}

// StateTopic returns the default notification topic of a bridge.
func StateTopic(clientID string) string { return "$SYS/broker/connection/" + clientID + "/state" }

// chooseClientID returns the configuration with the client ID that the bridge has to use, and the
// default ID to store. While clientId is set, the stored default stays, so that the edit can be
// undone.
func (c *Config) chooseClientID(facts []string, a *consumer.Attachment) (chosen *Config, defaultID string) {
	last := c.lastDefaultID(facts)
	switch {
	case c.HostID == nil:
		return c, last
	case last == "" || last == c.ClientID:
		return c, c.ClientID
	case !c.HostID.Kept:
		a.Log.Warn("the default client ID of a bridge has changed", "bridge", c.Name, "old", last, "new", c.ClientID,
			"hint", "the remote broker keeps its queued messages for the old ID; unless this machine is a copy of another, "+
				"add this line and reload: "+c.HostID.Setting+last)
		return c, c.ClientID
	}

	a.Log.Info("bridge keeps its client ID from another host name", "bridge", c.Name, "clientId", last)
	kept := *c
	kept.ClientID = last
	if c.HostID.InTopic {
		kept.NotificationTopic = StateTopic(last)
	}
	return &kept, last
}

// lastDefaultID returns the default client ID that the bridge last had, or "" if it had none.
func (c *Config) lastDefaultID(facts []string) string {
	var stored, connected string
	isStored := false
	for _, text := range facts {
		switch f, _ := parseFact(text); f.kind {
		case factDefaultID: // a crash may have left the empty one beside its successor
			stored, isStored = max(stored, f.text), true
		case factCurrent:
			_, connected, _ = strings.Cut(f.text, " ") // see sessionAt
		}
	}

	// Versions up to 0.7 stored only the ID of the last connection, and not whether it was a
	// default. It matters because an upgrade replaces the container too.
	if !isStored && c.HostID != nil && strings.HasSuffix(connected, c.HostID.Suffix) {
		return connected
	}
	return stored
}
