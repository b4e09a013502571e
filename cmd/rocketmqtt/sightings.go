package main

import (
	"encoding/binary"
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// sightings are the messages that one subscriber got.
type sightings struct {
	l  *load
	of []sequence // by publisher; the reading goroutine's

	distinct, doubles, late atomic.Int64
	latency                 histogram
}

// sequence is which messages of one publisher came: a bit for each.
type sequence struct {
	bits []uint64
	next uint64 // above the highest
}

// add reports whether message n is new, and whether a later one came before.
func (s *sequence) add(n uint64) (isNew, late bool) {
	for uint64(len(s.bits)) <= n/64 {
		s.bits = append(s.bits, 0)
	}
	isNew = s.bits[n/64]>>(n%64)&1 == 0
	s.bits[n/64] |= 1 << (n % 64)
	late = n < s.next
	s.next = max(s.next, n+1)
	return isNew, late
}

// add is client.Options.Message.
func (s *sightings) add(m *mqtt.Publish) (more bool) {
	if len(m.Payload) < benchHeader {
		return true // somebody else's
	}
	from, n := binary.LittleEndian.Uint32(m.Payload), binary.LittleEndian.Uint64(m.Payload[4:])
	sent := time.Duration(binary.LittleEndian.Uint64(m.Payload[12:])) //nolint:gosec // publish has written it
	if int(from) >= len(s.of) || n > s.of[from].next+1<<24 {
		return true // the same
	}
	isNew, late := s.of[from].add(n)
	if !isNew {
		s.doubles.Add(1)
		return true
	}
	if late {
		s.late.Add(1)
	}
	s.latency.add(time.Since(s.l.began) - sent)
	s.distinct.Add(1)
	return true
}

// histogram counts times with an error of 2 % at most: 64 steps for each power of two nanoseconds.
type histogram struct {
	counts [64 * 58]atomic.Int64
	most   atomic.Int64
}

const histogramSteps = 6 // bits

func (h *histogram) add(d time.Duration) {
	n := max(int64(d), 0)
	for most := h.most.Load(); n > most && !h.most.CompareAndSwap(most, n); most = h.most.Load() {
	}
	h.counts[bucketOf(n)].Add(1)
}

func bucketOf(n int64) int {
	shift := max(bits.Len64(uint64(n))-histogramSteps-1, 0) //nolint:gosec // add has looked
	return shift<<histogramSteps + int(n>>shift)
}

// topOf is the highest time in a bucket.
func topOf(bucket int) time.Duration {
	shift := max(bucket>>histogramSteps-1, 0)
	return time.Duration(int64(bucket-shift<<histogramSteps+1)<<shift - 1)
}

func (h *histogram) merge(other *histogram) {
	for i := range h.counts {
		h.counts[i].Add(other.counts[i].Load())
	}
	h.most.Store(max(h.most.Load(), other.most.Load()))
}

// percentiles are in milliseconds.
type percentiles struct {
	P50  float64 `json:"p50"`
	P90  float64 `json:"p90"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p99.9"`
	Max  float64 `json:"max"`
}

func (h *histogram) percentiles() percentiles {
	var all int64
	for i := range h.counts {
		all += h.counts[i].Load()
	}
	most := time.Duration(h.most.Load())
	at := func(part float64) float64 {
		left := int64(part * float64(all))
		for i := range h.counts {
			if left -= h.counts[i].Load(); left < 0 {
				return milliseconds(min(topOf(i), most))
			}
		}
		return milliseconds(most)
	}
	return percentiles{at(0.5), at(0.9), at(0.99), at(0.999), milliseconds(most)}
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
