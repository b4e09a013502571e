// Package changelog keeps the sessions of several processes, its nodes, in a log that all of them read.
// The order of the records decides who owns a client ID and what its session is. Clocks and leases do
// not. docs/design/changelog.md has the failure model, the invariants and the records.
//
// # Records
//
// The log has queues, and the hash of a client ID selects one. A record names its base: the offset and
// store time of the last accepted record of its key that its writer had read. It is accepted only if
// that is still the last one (valid.go). Accepted records are applied to a view in Pebble.
//
// Two nodes at the same offset of a queue have the same state. A node therefore never starts in the
// middle of the log. It starts at a snapshot (snapshot*.go), or at offset 0. The files legacy*.go let it
// work beside nodes of 04ad1fd, for which that does not hold.
//
// # The path of a change
//
// Change queues it in the chain of its client, which has one record in flight. Log.Append writes the
// record, Read validates it when it comes back, and only then is the caller notified. A node that was
// paused therefore cannot act on what it believed before.
//
// # Ownership
//
// A node that is to serve a client appends a connect record. The previous owner reads it, closes its
// connection, and appends a final record with the session's position. If that does not arrive within
// Options.Handover, the new owner appends a take record, which may cause QoS 1 duplicates. After the
// connect record, only the final record of the previous owner is accepted.
//
// # Nodes and wills
//
// A node has a random ID per start and queue, and appends heartbeats to every queue. A node whose own
// heartbeats come back fences those whose heartbeats are missing: their sessions lose their owner. A
// fenced node finds out when it reads on, and continues under a new ID without its clients. The log also
// decides which wills are due, and live nodes claim them one by one (wills.go).
//
// The package starts no goroutine and waits for nothing. Read and Tick drive it, so that a simulation
// can.
package changelog
