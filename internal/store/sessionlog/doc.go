// Package sessionlog implements the session log, which lets several processes, called nodes, share
// their sessions through a log that all of them read. The order of the records alone decides which
// node owns a client ID and what its session contains; clocks and leases play no part in that.
// docs/design/session-log.md describes the failure model, the invariants and the records.
//
// # Records
//
// The log is divided into queues. A key is a client ID or a shared subscription group, and its hash
// selects its queue. Each record names a base: the offset and store time of the last accepted
// record of its key that the writer had read. The record is accepted only if its base is still the
// key's last accepted record. This is called the base rule (baserule.go). Each node applies the
// accepted records to its view, a local Pebble database.
//
// Two nodes at the same offset of a queue have the same state. To guarantee that, a node always
// starts at a snapshot (snapshot*.go) or at offset 0, never in the middle of the log. A log
// from a version without snapshots is migrated before its sessions are served (migration.go).
//
// # The path of a change
//
// Change adds the change to its client's chain, which has at most one record in flight. Log.Append
// writes the record, Read validates it when it is read back, and only then is the caller notified.
// A node that was paused therefore cannot act on outdated state.
//
// # Ownership
//
// To serve a client, a node appends a connect record. The previous owner reads it, closes its
// connection, and appends a final record with the session's position. If that handoff does not
// arrive within Timers.HandoffTimeout, the new owner forces the takeover with a take record, which
// may cause QoS 1 duplicates. After the connect record, the only change accepted from the previous
// owner is its final record.
//
// # Nodes and wills
//
// A node has a random ID per run and queue, and appends heartbeats to every queue. As long as it
// can read its own heartbeats back, it fences (declares dead) the nodes whose heartbeats are
// missing, and their sessions lose their owner. A node learns that it was fenced when it reads the
// fence record, and continues under a new ID without its clients. The log also decides which wills
// are due, and live nodes claim them one at a time (wills.go).
//
// # Parts
//
// A Core consists of the view (view.go), a writer that owns the chains (writer.go), and one
// reader for each queue (queue.go), which also writes that queue's heartbeats and snapshots. Groups
// (shares.go) and wills (willfinder.go) build on these three.
//
// The package starts no goroutines and never waits for the log. It is driven entirely by Read and
// Tick, so it can run in a deterministic simulation.
package sessionlog
