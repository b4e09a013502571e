// Package migrate decides which records of a trimmed session log without a snapshot were accepted.
// Versions 0.1 and 0.2 wrote such logs. Package sessionlog replays one with these rules, once, and
// publishes the result as the queue's first snapshot. It serves no session before that. The rules
// have no access to the log or the view, so they can write to neither.
//
// The offset at which the replay starts is its origin. The records of a key that is older than the
// origin cannot be validated, and such a key is called uncertain. Nothing is accepted for it until
// a state record appears. The old versions appended one for every key before its records were
// trimmed.
//
// The bases seen so far suggest whether that state record was accepted. If an earlier record had a
// higher base, the state was rejected. If an earlier record had the same base, either of the two
// may have been rejected, and the replay assumes that the state was accepted. If it was not, the
// old nodes appended the state again. The replay then adopts the new state, even if it has accepted
// further records on top of the first one.
//
// A record shortly after the origin may be a duplicate of a trimmed record. In that window no key
// is assumed to be new, and a state is certain only once another record names it as its base.
//
// Guessing ends when no live node had read more of the log, because the old nodes then treated the
// missing history as lost. Their heartbeats carry their own origins.
//
// These rules must not change, because they reproduce what the released versions did.
package migrate
