package sessionlog

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A store.OfferExchange follows the other fields of a report, where version 0.3 ignores it. It
// never affects the stored state, so that state remains equal on nodes of both versions.

func appendExchange(b []byte, r *store.OfferExchange) []byte {
	if r.Lineup == 0 {
		return b
	}
	var waiting byte
	if r.Waiting {
		waiting = 1
	}
	b = append(binary.BigEndian.AppendUint64(b, r.Lineup), waiting)
	b = binary.AppendUvarint(b, uint64(len(r.Offers)))
	for _, o := range r.Offers {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, o.Ticket), o.Lineup)
		b = binary.AppendVarint(binary.AppendUvarint(b, uint64(o.At.Queue)), o.At.Offset)
	}
	for _, list := range [][]uint64{r.Taken, r.Refused, r.Members} {
		b = binary.AppendUvarint(b, uint64(len(list)))
		for _, v := range list {
			b = binary.BigEndian.AppendUint64(b, v)
		}
	}
	return b
}

// parseExchange is the inverse of appendExchange. It returns the zero value if b is malformed.
func parseExchange(b []byte) (r store.OfferExchange, rest []byte) {
	d := newDecoder(b)
	r = store.OfferExchange{Lineup: d.uint64(), Waiting: d.Uint()&1 != 0}
	for n := d.Uint(); n > 0 && d.Err == nil; n-- {
		r.Offers = append(r.Offers, store.ShareOffer{
			Ticket: d.uint64(), Lineup: d.uint64(), At: store.Position{Queue: store.Queue(d.Uint()), Offset: d.Int()},
		})
	}
	for _, list := range []*[]uint64{&r.Taken, &r.Refused, &r.Members} {
		for n := d.Uint(); n > 0 && d.Err == nil; n-- {
			*list = append(*list, d.uint64())
		}
	}
	if d.Err != nil || r.Lineup == 0 {
		return store.OfferExchange{}, nil
	}
	return r, d.B
}

// exchanges holds the last store.OfferExchange of each node in one group.
type exchanges map[uint64]*store.OfferExchange

// noteExchange updates the exchanges of a group that has changed.
func (w *groupWatch) noteExchange(n *shareChange) {
	if n.group == nil || len(n.group.nodes) == 0 {
		delete(w.exchanges, n.filter)
		return
	}
	if w.exchanges[n.filter] == nil {
		w.exchanges[n.filter] = exchanges{}
	}
	all := w.exchanges[n.filter]
	maps.Copy(all, n.group.exchanges)
	// A node that has left is kept until the others have seen which messages it took.
	maps.DeleteFunc(all, func(id uint64, r *store.OfferExchange) bool {
		return n.group.node(id) == nil && !all.offersAny(n.group, r.Taken)
	})
}

// offersAny reports whether a node of the group still offers one of the tickets.
func (all exchanges) offersAny(s *share, tickets []uint64) bool {
	for id, r := range all {
		if s.node(id) != nil && slices.ContainsFunc(r.Offers, func(o store.ShareOffer) bool { return slices.Contains(tickets, o.Ticket) }) {
			return true
		}
	}
	return false
}

// peersOf returns store.Share.Peers for the given node.
func (all exchanges) peersOf(s *share, me uint64) (peers []store.SharePeer) {
	for _, n := range s.nodes {
		if n.id != me {
			peers = append(peers, store.SharePeer{Members: int(n.members), Present: true, Exchange: all[n.id]})
		}
	}
	for id, r := range all {
		if id != me && s.node(id) == nil {
			peers = append(peers, store.SharePeer{Exchange: r})
		}
	}
	return peers
}
