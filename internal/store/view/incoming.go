package view

import (
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// An incoming QoS 2 message is recorded in one of two ways. If messages share a log with the
// sessions, the message record carries the packet ID (Txn.Received). Otherwise a Receive change
// precedes the write of the message, and a Fulfilled or Refused change records the result.
//
// A session's Received and Pending lists are independent. A Receive for a packet ID that is still
// in Received leaves it there, because the client has not released the earlier message. Only
// Release removes the ID from both lists.

// Received records the packet ID of an incoming QoS 2 message that is stored in the same log.
func (t *Txn) Received(client string, id uint16) error {
	head, err := t.Head(client)
	if err != nil || head == nil {
		return err
	}
	return t.Set(idKey(client, partReceived, id), nil)
}

// incoming applies a change that concerns an incoming QoS 2 message.
func (t *Txn) incoming(c *store.Change) error {
	switch c.Kind {
	case store.Receive:
		return t.Set(idKey(c.Client, partPending, c.Intent.PacketID), appendIntent(nil, &c.Intent))
	case store.Fulfilled:
		return t.fulfilled(c.Client, c.PacketID)
	case store.Refused:
		return t.Delete(idKey(c.Client, partPending, c.PacketID))
	default: // Release
		if err := t.Delete(idKey(c.Client, partReceived, c.PacketID)); err != nil {
			return err
		}
		return t.Delete(idKey(c.Client, partPending, c.PacketID))
	}
}

// fulfilled moves a packet ID from Pending to Received. An ID that is not pending is ignored,
// because it has already been released or belonged to a session that this one replaced.
func (t *Txn) fulfilled(client string, id uint16) error {
	key := idKey(client, partPending, id)
	if pending, err := t.Has(key); err != nil || !pending {
		return err
	}
	if err := t.Delete(key); err != nil {
		return err
	}
	return t.Set(idKey(client, partReceived, id), nil)
}
