// Package index maps MQTT topic filters to the offsets of matching messages, so that a session that
// is catching up reads only its own messages. Both stores use it.
//
// It is an inverted index. A message to fleet/7/cmd is listed under five terms: its three levels
// (0, "fleet"), (1, "7") and (2, "cmd"), its depth, and its whole topic. An exact filter needs one
// posting list. The filter +/7/cmd intersects three, beginning with the shortest, so its cost does
// not depend on where the wildcards are. The posting list of a level also records its distinct
// topics if there are only a few. That avoids the intersection when a device has many other
// messages.
//
// New postings go into a memtable. A full memtable is written to an immutable file, called a run,
// and runs of similar size are merged in the background. A lookup therefore visits a logarithmic
// number of runs, with two small reads for each term. Only the memtables are kept in memory.
//
// The index is derived data, and any part of it may be missing. It tracks exactly which offsets of
// each queue it covers. When a reader reaches a gap, the store reads the gap once for all readers
// (backfill.go). Every read from a run is checksummed, and a damaged run simply becomes a gap.
//
// See docs/design/index.md for the design and its costs.
package index
