package message

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"net/netip"
	"sync/atomic"
	"time"
)

const upperHex = "0123456789ABCDEF"

// IDs generates the unique keys (UNIQ_KEY) of messages. It uses the layout of
// org.apache.rocketmq.common.message.MessageClientIDSetter, so that RocketMQ's tools can extract
// the address, process and time. An ID has 32 uppercase hexadecimal digits, or 56 with an IPv6
// address:
//
//	address            4 or 16 bytes
//	process ID         2  the low 16 bits
//	class loader hash  4  here, random for each generator
//	time               4  ms since the start of the month in local time, as in Java
//	counter            2
//
// The random bytes replace a value that is effectively random in Java too. They are needed because
// containers often share an address and a process ID.
//
// A generator never repeats an ID within a month. Its time never decreases, even if the clock does,
// and it advances by a millisecond when the counter wraps around. As in Java, an ID can recur in
// another month, but only if the process reaches the same counter value (one of 65,536) at the same
// millisecond of the month.
type IDs struct {
	prefix []byte // address, process ID and random bytes in hexadecimal
	now    func() time.Time
	last   atomic.Int64 // state of the last ID: Unix milliseconds << 16 | counter
	month  atomic.Pointer[month]
}

// month is a calendar month as the interval [start, end) in Unix milliseconds.
type month struct{ start, end int64 }

// NewIDs returns a generator for a process with the given address and process ID. It fails if addr
// is not valid.
func NewIDs(addr netip.Addr, pid int) (*IDs, error) {
	var random [4]byte
	_, _ = rand.Read(random[:]) // Read never returns an error. It crashes the process instead.
	return newIDs(addr, pid, random, time.Now)
}

func newIDs(addr netip.Addr, pid int, random [4]byte, now func() time.Time) (*IDs, error) {
	if !addr.IsValid() {
		return nil, errors.New("message IDs require the address of this host")
	}
	fixed := addr.Unmap().AsSlice()
	fixed = binary.BigEndian.AppendUint16(fixed, uint16(pid)) // the low 16 bits, as in Java
	fixed = append(fixed, random[:]...)
	g := &IDs{now: now}
	for _, b := range fixed {
		g.prefix = append(g.prefix, upperHex[b>>4], upperHex[b&15])
	}
	return g, nil
}

// Len returns the number of bytes that AppendNext appends.
func (g *IDs) Len() int { return len(g.prefix) + 2*(4+2) }

// AppendNext appends the next ID to dst. It allocates only to grow dst, and is safe for concurrent
// use.
func (g *IDs) AppendNext(dst []byte) []byte {
	now := g.now()
	id := g.next(now.UnixMilli())
	ms := id >> 16
	// 31 days are 2,678,400,000 ms, which fits into 32 bits.
	since := uint32(ms - g.monthOf(ms, now.Location()).start)
	dst = append(dst, g.prefix...)
	dst = appendHex(dst, uint64(since), 8)
	return appendHex(dst, uint64(id&0xFFFF), 4)
}

// next returns a value that is greater than all earlier ones. Its upper bits are the time in
// milliseconds, and its low 16 bits are a counter that keeps running across milliseconds.
func (g *IDs) next(ms int64) int64 {
	for {
		last := g.last.Load()
		next := last + 1 // An overflow of the counter carries into the milliseconds.
		if fresh := ms<<16 | next&0xFFFF; fresh > next {
			next = fresh
		}
		if g.last.CompareAndSwap(last, next) {
			return next
		}
	}
}

// monthOf returns the month that contains ms. The result is cached, so it is only computed once per
// month.
func (g *IDs) monthOf(ms int64, zone *time.Location) *month {
	if m := g.month.Load(); m != nil && m.start <= ms && ms < m.end {
		return m
	}
	t := time.UnixMilli(ms).In(zone)
	first := time.Date(t.Year(), t.Month(), 1, 0, 0, 0, 0, zone)
	m := &month{start: first.UnixMilli(), end: first.AddDate(0, 1, 0).UnixMilli()}
	// A race with a goroutine that stores another month only causes a recomputation.
	g.month.Store(m)
	return m
}

// appendHex appends the given number of low-order hexadecimal digits of v.
func appendHex(dst []byte, v uint64, digits int) []byte {
	for shift := 4 * (digits - 1); shift >= 0; shift -= 4 {
		dst = append(dst, upperHex[v>>shift&15])
	}
	return dst
}
