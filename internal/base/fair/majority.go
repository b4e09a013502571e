package fair

import (
	"math"
	"time"
)

// majorityWindow is roughly how far back a Majority looks.
const majorityWindow = 30 * time.Second

// Majority finds the name that accounts for more than half of the recent events, with the vote of
// Boyer and Moore. Unlike Usage, it is small enough for each subscriber to have one. The zero value
// is ready to use, and the caller provides the lock.
//
// Add does not read the clock for each event, so the owner must call Leader every few seconds.
type Majority struct {
	candidate []byte
	lead      float64 // the candidate's events that no other name has canceled
	votes     float64 // its events since it became the candidate, so never too many
	total     float64
	since     time.Time
}

// Leader is the result of a Majority. It is zero if no name dominates.
type Leader struct {
	Name    string
	Percent int
	Rate    float64 // its events per second
}

// Add counts n events. It does not keep the string. Events without a name count, but never lead.
func (m *Majority) Add(name string, n float64) {
	if m.total == 0 {
		m.since = time.Now()
	}
	m.total += n

	switch {
	case string(m.candidate) == name:
		m.lead, m.votes = m.lead+n, m.votes+n
	case m.lead >= n:
		m.lead -= n
	default:
		m.candidate, m.lead, m.votes = append(m.candidate[:0], name...), n-m.lead, n
	}
}

// Leader discounts the older events, and returns the name that dominates.
func (m *Majority) Leader(now time.Time) Leader {
	switch elapsed := now.Sub(m.since); {
	case elapsed > 2*majorityWindow:
		m.lead, m.votes, m.total = 0, 0, 0
	case elapsed > majorityWindow:
		m.lead, m.votes, m.total, m.since = m.lead/2, m.votes/2, m.total/2, now.Add(-elapsed/2)
	}

	if len(m.candidate) == 0 || 2*m.votes <= m.total {
		return Leader{}
	}
	return Leader{string(m.candidate), int(math.Round(100 * m.votes / m.total)), m.votes / max(now.Sub(m.since).Seconds(), 1)}
}
