package share

import (
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// In a cluster, a message that this node's members have declined may suit a member on another node.
// The node offers it to one other node at a time, in its report (store.OfferExchange). The
// addressee answers in its own report. If it takes the message, that same report lists the message
// as outstanding, so the message always belongs to at least one node.
//
// An offer is addressed to a lineup, and a node accepts offers only for its current one. So once a
// node has reported another lineup or has left, an offer that it has not taken is invalid, and the
// message can go elsewhere without being delivered twice.

// maxOffers limits a node's unanswered offers, and thus the size of its reports. Further messages
// wait for their turn.
const maxOffers = 1024

// offerExchange is the state of the offers between this node and the others. Group.mu guards it.
type offerExchange struct {
	inbox   []store.ShareOffer  // the unanswered offers to this node, in order
	answers map[uint64]bool     // for each ticket still on offer, whether this node took it
	members map[uint64][]uint64 // store.OfferExchange.Members of the other nodes, by lineup
	waiting bool                // store.OfferExchange.Waiting
	news    bool                // the other nodes are waiting for the next report
	reports int                 // part.reports when the peers were read
}

// readPeersLocked applies the offers and answers in the assignment that was just read.
func (g *Group) readPeersLocked() {
	x, lineup := &g.exchange, g.declined.lineup.Load()
	if x.reports != g.part.reports { // messages may have passed their barrier
		g.reviewSoonLocked()
	}

	// Each report replaces the previous one, so this state is rebuilt from the latest reports. That
	// forgets the tickets and lineups that no node mentions any longer.
	ownAnswers, peerAnswers, members := map[uint64]bool{}, map[uint64]bool{}, map[uint64][]uint64{}
	x.inbox = nil
	for _, p := range g.part.share.Peers {
		report := p.Exchange
		if report == nil {
			continue
		}

		// A message stays taken even if the node has left or died since. Otherwise this node would
		// offer it again, and it could be delivered twice.
		for _, ticket := range report.Taken {
			peerAnswers[ticket] = true
		}
		if !p.Present {
			continue
		}
		for _, ticket := range report.Refused {
			peerAnswers[ticket] = false
		}

		// An entry marks the lineup as valid. Only a report with refusals lists the members.
		members[report.Lineup] = report.Members
		if report.Members == nil {
			members[report.Lineup] = x.members[report.Lineup]
		}

		x.readOffersLocked(report.Offers, lineup, ownAnswers)
		if report.Waiting && len(g.members) > 0 {
			g.dirty = true // the peer is waiting for a report from this node
		}
	}

	x.answers, x.members, x.reports = ownAnswers, members, g.part.reports
	g.applyAnswersLocked(peerAnswers)
}

// readOffersLocked adds a peer's new offers for the given lineup to the inbox, and copies the
// answers to its other offers into kept. A peer repeats an offer until it has read the answer, so
// the message would be dispatched again if the answer were forgotten before that.
func (x *offerExchange) readOffersLocked(offers []store.ShareOffer, lineup uint64, kept map[uint64]bool) {
	for _, o := range offers {
		if took, answered := x.answers[o.Ticket]; answered {
			kept[o.Ticket] = took
		} else if o.Lineup == lineup {
			x.inbox = append(x.inbox, o)
		}
	}
}

// applyAnswersLocked ends the offers of this node that have been answered or are invalid.
func (g *Group) applyAnswersLocked(answers map[uint64]bool) {
	for _, m := range g.declined.list {
		taken, answered := answers[m.offer.Ticket]
		_, valid := g.exchange.members[m.offer.Lineup]
		_, begun := g.qos2Started[m.rec.Position] // by a node that died before it could answer
		switch {
		case m.offer.Ticket == 0 || (!answered && (valid || g.part.share.Unsettled)):
			continue
		case taken || begun:
			g.settleLocked(m)
		case answered:
			m.refusedBy = append(m.refusedBy, m.offer.Lineup)
		case !m.rec.MayWait(): // it must not be delivered twice
			g.dropDeclinedLocked(m, m.why)
		}
		m.offer, g.exchange.news = store.ShareOffer{}, true
	}
	g.removeSettledLocked()
	if g.exchange.news && g.part.report == nil {
		g.reviewSoonLocked()
	}
}

// offerToPeersLocked offers each declined message to the next node that has not refused it. It
// returns the messages that all connected members have declined, and the hashes of their IDs.
func (g *Group) offerToPeersLocked() (refused []*declinedMessage, asked map[uint64]bool) {
	x := &g.exchange
	x.waiting = false
	if len(g.declined.list) == 0 {
		return nil, nil
	}
	var lineups []uint64
	members, unknown, offers := g.hashMembersLocked(), false, 0
	for _, p := range g.part.share.Peers {
		switch {
		case p.Members == 0:
		case p.Exchange == nil:
			unknown, g.dirty = true, true
		case p.Exchange.Lineup != 0: // version 0.3 cannot be asked
			lineups, members = append(lineups, p.Exchange.Lineup), append(members, x.members[p.Exchange.Lineup]...)
		}
	}
	rand.Shuffle(len(lineups), func(i, j int) { lineups[i], lineups[j] = lineups[j], lineups[i] })
	for _, m := range g.declined.list {
		if m.offer.Ticket != 0 {
			offers++
		}
	}
	for _, m := range g.declined.list {
		m.refusedBy = slices.DeleteFunc(m.refusedBy, func(l uint64) bool { return !slices.Contains(lineups, l) })
		switch next := slices.IndexFunc(lineups, func(l uint64) bool { return !slices.Contains(m.refusedBy, l) }); {
		case m.offer.Ticket != 0:
		case next >= 0 && offers < maxOffers:
			m.offer, x.news = store.ShareOffer{Ticket: rand.Uint64() | 1, Lineup: lineups[next], At: m.rec.Position}, true
			offers++
		case next < 0 && !unknown && !g.part.share.Unsettled && x.reports >= m.barrier:
			refused = append(refused, m)
		}
	}
	x.waiting, asked = unknown || offers > 0, map[uint64]bool{}
	for _, hash := range members {
		asked[hash] = true
	}
	return refused, asked
}

func (g *Group) hashMembersLocked() (hashes []uint64) {
	for _, m := range g.members {
		hashes = append(hashes, xxhash.Sum64String(m.ID()))
	}
	return hashes
}

// answerOffers dispatches the messages that other nodes have offered, as far as there is room. Only
// the task calls it.
func (g *Group) answerOffers() {
	for {
		g.mu.Lock()
		i := slices.IndexFunc(g.exchange.inbox, func(o store.ShareOffer) bool { return g.dispatcher.isAvailableLocked(o.At) })
		if i < 0 {
			g.mu.Unlock()
			return
		}
		o := g.exchange.inbox[i]
		g.mu.Unlock()
		rec, err := g.get(o.At)
		if err != nil && !errors.Is(err, store.ErrExpired) {
			if !g.noteReadFailure(o.At, err) {
				return
			}
		} else if !g.answerOffer(o, &rec, err != nil) {
			return
		}
	}
}

// answerOffer answers one offer, and reports whether to continue with the next.
func (g *Group) answerOffer(o store.ShareOffer, rec *store.Record, deleted bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	x, answer := &g.exchange, Sent
	g.checkEpochLocked()
	switch {
	case o.Lineup != g.declined.lineup.Load():
		x.inbox = nil
		return false
	case deleted:
		g.opts.Dropped.DropUnread(g.name, o.At, 1, drop.Deleted)
	default:
		answer = g.offerLocked(rec)
		if answer == Full {
			g.waiting.Store(true)
			answer = g.offerLocked(rec) // a member may have gained room before g.waiting was set
		}
	}
	if answer == Full {
		if rec.MayWait() {
			return false
		}
		g.opts.Dropped.Drop(g.name, rec, drop.Full)
	}
	i := slices.Index(x.inbox, o)
	x.inbox = slices.Delete(x.inbox, i, i+1)
	x.answers[o.Ticket], x.news = answer != Denied && answer != TooLarge, true
	g.reviewSoonLocked()
	return true
}

// takeExchangeLocked returns the offers and answers for a new report.
func (g *Group) takeExchangeLocked() store.OfferExchange {
	out := store.OfferExchange{Lineup: g.declined.lineup.Load(), Waiting: g.exchange.waiting}
	for _, m := range g.declined.list {
		if m.offer.Ticket != 0 {
			out.Offers = append(out.Offers, m.offer)
		}
	}
	for ticket, took := range g.exchange.answers {
		if took {
			out.Taken = append(out.Taken, ticket)
		} else {
			out.Refused = append(out.Refused, ticket)
		}
	}
	if len(out.Refused) > 0 {
		out.Members = g.hashMembersLocked()
	}
	g.exchange.news = false
	return out
}
