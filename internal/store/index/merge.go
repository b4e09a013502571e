package index

import (
	"cmp"
	"math"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// scanner reads all posting lists of a memtable or a run in the order of their terms.
type scanner interface {
	// next returns more list heads, or none at the end. All heads of a term are returned by the
	// same call, and are valid until the next one.
	next() ([]listHead, error)
	// copyList adds the postings of a list to w, adding shift to each offset.
	copyList(h *listHead, w *runWriter, shift uint32) error
}

// input is a memtable or a run that is merged into a new run.
type input struct {
	scanner
	spans []*span
	lists uint64

	targets []target // by span number
	heads   []listHead
}

// target maps a span of an input to its place in the new run.
type target struct {
	span  uint32 // span number in the new run
	shift uint32 // offset of the input's span within that span
}

// joinSpans returns the spans of the new run r, joining adjacent spans of the inputs. It also sets
// the inputs' targets.
func joinSpans(r *run, inputs []*input) (joined []*span) {
	type part struct {
		*span
		target *target
	}
	var parts []part
	for _, in := range inputs {
		in.targets = make([]target, len(in.spans))
		for i, s := range in.spans {
			parts = append(parts, part{s, &in.targets[i]})
		}
	}
	slices.SortFunc(parts, func(a, b part) int { return cmp.Or(cmp.Compare(a.queue, b.queue), cmp.Compare(a.From, b.From)) })
	var last *span
	for _, p := range parts {
		if last == nil || last.queue != p.queue || last.To != p.From || p.To-last.From > maxSpan {
			last = &span{Range: p.Range, queue: p.queue, number: uint32(len(joined)), witness: p.witness, run: r}
			joined = append(joined, last)
		}
		last.To = p.To
		if p.witness.offset >= 0 {
			last.witness = p.witness
		}
		*p.target = target{last.number, uint32(p.From - last.From)}
	}
	return joined
}

// piece is the part of a merged list that one list of an input contributes.
type piece struct {
	target
	in   *input
	head *listHead
}

// mergeLists writes the lists of all inputs to w. It aborts when the stopped callback returns true.
func mergeLists(w *runWriter, inputs []*input, stopped func() bool) (err error) {
	// front holds the next term of each input, with the input's number in the low byte. Finding its
	// minimum needs no branches, which would be mispredicted on random terms.
	front := make([]uint64, len(inputs))
	for i, in := range inputs {
		front[i], err = in.refill(i)
		if err != nil {
			return err
		}
	}

	var pieces []piece
	var drained []int // the inputs that have run out of heads
	for lowest := slices.Min(front); lowest != endOfInput; {
		// Collect the lists of the lowest term. An input has one for each span with that term.
		t := term(lowest >> inputBits)
		pieces, drained = pieces[:0], drained[:0]
		for ; term(lowest>>inputBits) == t; lowest = slices.Min(front) {
			i := int(lowest & inputMask)
			in := inputs[i]
			pieces = append(pieces, piece{in.targets[in.heads[0].span], in, &in.heads[0]})
			in.heads = in.heads[1:]
			front[i] = in.front(i)
			if len(in.heads) == 0 {
				drained = append(drained, i)
			}
		}
		if err := writeTerm(w, t, pieces); err != nil {
			return err
		}

		// Refill only now, because the pieces refer to the old heads. That misses no list of t,
		// because a scanner returns all heads of a term together.
		for _, i := range drained {
			if stopped() {
				return store.ErrClosed
			}
			front[i], err = inputs[i].refill(i)
			if err != nil {
				return err
			}
			lowest = min(lowest, front[i])
		}
	}
	return nil
}

// The layout of an entry of the front slice in mergeLists.
const (
	inputBits  = 8
	inputMask  = 1<<inputBits - 1
	endOfInput = math.MaxUint64 // above the entry of every term
)

// front returns the input's entry for the front slice in mergeLists.
func (in *input) front(number int) uint64 {
	if len(in.heads) == 0 {
		return endOfInput
	}
	return uint64(in.heads[0].term)<<inputBits | uint64(number)
}

// refill reads more list heads, and returns the input's new entry for the front slice.
func (in *input) refill(number int) (front uint64, err error) {
	in.heads, err = in.next()
	if err != nil {
		return endOfInput, err
	}
	return in.front(number), nil
}

// writeTerm writes one list for each span in which t occurs. Spans do not overlap, so merging the
// pieces of a list means concatenating them.
func writeTerm(w *runWriter, t term, pieces []piece) error {
	if p := &pieces[0]; len(pieces) == 1 && p.head.short != nil {
		w.moveShortList(p.head, p.target)
		return nil
	}
	slices.SortFunc(pieces, func(a, b piece) int {
		return cmp.Compare(uint64(a.span)<<32|uint64(a.shift), uint64(b.span)<<32|uint64(b.shift))
	})
	for len(pieces) > 0 {
		number := pieces[0].span
		w.beginList(t)
		for ; len(pieces) > 0 && pieces[0].span == number; pieces = pieces[1:] {
			w.addTopics(pieces[0].head.topics)
			if err := pieces[0].in.copyList(pieces[0].head, w, pieces[0].shift); err != nil {
				return err
			}
		}
		w.endList(t, number)
	}
	return nil
}
