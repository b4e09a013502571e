package store

import (
	"fmt"
	"strconv"
	"strings"
)

// BridgeID is the default client ID of a bridge. It is stored as a fact, and is the only fact that
// an export carries, because the remote broker queues the bridge's messages under that ID.
type BridgeID struct {
	ClientID string `json:"clientId,omitempty"` // empty if the bridge has never used its default
	// Seed makes the ID unique. It is 0 for a bridge of version 0.8 or earlier, and a node of 0.8
	// resets it.
	Seed uint64 `json:"seed,omitempty,string"`
}

const (
	ownIDKind      = "default"
	importedIDKind = "imported"
)

// Fact returns the fact in which a bridge keeps id.
func (id BridgeID) Fact() string { return id.fact(ownIDKind) }

// ImportedFact returns the fact that offers id to a bridge. The bridge deletes it when it starts.
func (id BridgeID) ImportedFact() string { return id.fact(importedIDKind) }

func (id BridgeID) fact(kind string) string {
	return fmt.Sprintf("%s %d 0 %s", kind, id.Seed, id.ClientID)
}

// BridgeID returns the ID that the session's bridge has stored, or nil.
func (s *Session) BridgeID() *BridgeID { return s.findBridgeID(ownIDKind) }

// ImportedBridgeID returns the ID that an import has brought since the bridge last ran, or nil.
func (s *Session) ImportedBridgeID() *BridgeID { return s.findBridgeID(importedIDKind) }

func (s *Session) findBridgeID(kind string) (found *BridgeID) {
	for _, fact := range s.Facts() {
		fields := strings.SplitN(fact, " ", 4)
		if len(fields) < 4 || fields[0] != kind {
			continue
		}
		// A crash may have left the fact without an ID beside its successor.
		if seed, err := strconv.ParseUint(fields[1], 10, 64); err == nil && (found == nil || fields[3] > found.ClientID) {
			found = &BridgeID{ClientID: fields[3], Seed: seed}
		}
	}
	return found
}
