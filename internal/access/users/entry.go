package users

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"math"
	"strconv"
	"strings"
)

// entry is a user or a tombstone, as one line of the journal. Keeping it in that form costs one
// allocation per user. It is a stored format, whose fields are separated by tabs:
//
//	name  revoked  version  since reset  hash  [old hash  until  store until]...  CRC-32
//
// The last old hash may be a recreatedMark.
type entry string

// fields is a decoded entry. Times are Unix milliseconds.
type fields struct {
	name string
	// revoked is the version of the latest deletion that the writer knew of, or 0.
	revoked int64
	// version is the time of the change, increased if needed to exceed the previous version.
	version int64
	// sinceReset is how far version is past the latest change that kept no old password.
	sinceReset int64
	hash       string // empty in a tombstone
	old        []oldHash
	// recreated is when the user was created again after its latest deletion. It is zero if the
	// user was never deleted, or if version 0.8 or an import wrote the entry.
	recreated instant
}

// oldHash is a password that a rotation has kept.
type oldHash struct {
	hash  string
	until int64
	// storeUntil replaces until on a standalone node, where it is immune to changes of the system
	// clock. It is 0 if a node of a cluster wrote it.
	storeUntil int64
}

const checksumSize = 8 // hexadecimal digits

func (f fields) encode() entry {
	b := fmt.Appendf(make([]byte, 0, 128), "%s\t%d\t%d\t%d\t%s\t", f.name, f.revoked, f.version, f.sinceReset, f.hash)
	for _, o := range f.old {
		b = fmt.Appendf(b, "%s\t%d\t%d\t", o.hash, o.until, o.storeUntil)
	}
	if f.recreated != (instant{}) {
		b = fmt.Appendf(b, recreatedMark+"\t0\t0\t", f.recreated.wall, f.recreated.store)
	}
	return entry(fmt.Appendf(b, "%08x", crc32.ChecksumIEEE(b)))
}

// parseEntry validates a line. It accepts any hash, because a node that skipped an unknown kind
// would go on accepting the previous password.
func parseEntry(line []byte) (e entry, ok bool) {
	end := len(line) - checksumSize
	if end <= 0 || len(line) > maxEntry {
		return "", false
	}

	e = entry(line)
	sum, err := strconv.ParseUint(string(e[end:]), 16, 32)
	if err != nil || uint32(sum) != crc32.ChecksumIEEE(line[:end]) {
		return "", false
	}

	f := e.fields()
	canBeRevoked := f.version < math.MaxInt64/2 // a tombstone needs a higher version
	return e, checkName(f.name) == nil && f.isOrdered() && canBeRevoked
}

func (f fields) reset() int64 { return f.version - f.sinceReset }

// isOrdered reports whether the deletion, the reset and the version are in that order. Otherwise
// the tombstone that follows f could lose to it.
func (f fields) isOrdered() bool {
	return f.version > 0 && f.sinceReset >= 0 && f.revoked >= 0 && f.revoked <= f.reset()
}

// fields decodes e. The result for no entry is the zero value.
func (e entry) fields() (f fields) {
	if e == "" {
		return f
	}
	rest := string(e[:len(e)-checksumSize])
	text := func() (s string) {
		s, rest, _ = strings.Cut(rest, "\t")
		return s
	}
	number := func() int64 {
		n, _ := strconv.ParseInt(text(), 10, 64)
		return n
	}
	f.name, f.revoked, f.version, f.sinceReset, f.hash = text(), number(), number(), number(), text()
	for rest != "" {
		if o := (oldHash{text(), number(), number()}); !f.recreated.parse(o.hash) {
			f.old = append(f.old, o)
		}
	}
	return f
}

func (e entry) name() string {
	name, _, _ := strings.Cut(string(e), "\t")
	return name
}

func (e entry) isLive() bool { return e.fields().hash != "" }

// compare orders the versions of a name. Deletions count first, so a tombstone beats every change
// that was made without knowing of it, whatever the clock of the node that made the change.
// Resets count next, so that a rotation cannot keep a password that another node has ended.
func (f fields) compare(other fields) int {
	return cmp.Or(cmp.Compare(f.revoked, other.revoked), cmp.Compare(f.reset(), other.reset()), cmp.Compare(f.version, other.version))
}

// compare breaks ties by content, because two nodes may have chosen the same version.
func (e entry) compare(other entry) int {
	return cmp.Or(e.fields().compare(other.fields()), cmp.Compare(e, other))
}

// next returns the version that follows f, without a password.
func (f fields) next(name string, now int64) fields {
	return fields{name: name, revoked: f.revoked, version: max(now, f.version+1)}
}

// tombstone returns the deletion that follows e.
func (e entry) tombstone(name string, now int64) entry {
	f := e.fields().next(name, now)
	f.revoked = f.version
	return f.encode()
}
