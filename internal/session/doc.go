// Package session implements the server side of MQTT sessions: authentication and takeover,
// subscriptions, the QoS 1 and 2 flows, retained messages and wills.
//
// A Manager owns the sessions of the connected clients, and package server drives one Client for
// each connection. All state that outlives a connection is kept in the store and nowhere else.
//
// Start with client.go, link.go and lifecycle.go, which show the parts of a Client and its state
// machine. Manager.mu documents the lock order. docs/design/sessions.md explains ownership, cursors
// and the state that must be durable before each packet is sent.
package session
