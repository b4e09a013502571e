package transfer

import (
	"cmp"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A bridge takes its default client ID along, so that it resumes its remote session at the target.

// bridgeIDOf returns exportfile.Session.Bridge for the session of a bridge.
func bridgeIDOf(s *store.Session) *store.BridgeID {
	id := cmp.Or(s.ImportedBridgeID(), s.BridgeID())
	if id != nil && *id == (store.BridgeID{}) { // it has last run under version 0.8
		return nil
	}
	return id
}

// offeredBridgeID returns the ID that an imported session brings for its bridge, or nil.
func offeredBridgeID(s *exportfile.Session) *store.BridgeID {
	if store.KindOf(s.Client) != store.KindBridge || (s.Bridge != nil && s.Bridge.ClientID == "") {
		return nil
	}
	return cmp.Or(s.Bridge, &store.BridgeID{})
}
