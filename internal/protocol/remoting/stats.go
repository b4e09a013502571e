package remoting

import "sync/atomic"

// Stats counts the failures since the client was created.
type Stats struct {
	Refused      uint64 // requests rejected locally because of ErrFull or their size
	Expired      uint64 // requests whose deadline passed
	Stray        uint64 // late, duplicate or unsolicited responses
	PeerRequests uint64 // requests that a peer has sent to this client
	Lost         uint64 // lost connections, including failed dials
}

type stats struct{ refused, expired, stray, peerRequests, lost atomic.Uint64 }

// Stats returns the current counters.
func (c *Client) Stats() Stats {
	s := &c.stats
	return Stats{
		Refused: s.refused.Load(), Expired: s.expired.Load(), Stray: s.stray.Load(),
		PeerRequests: s.peerRequests.Load(), Lost: s.lost.Load(),
	}
}
