package migrate

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Key is the position of a client ID or group in the log.
type Key struct {
	Last, Time int64 // offset and store time of the last accepted record; Last is -1 without one
	Since      int64 // store time of the latest state record, or else of the first record
	Guess
}

// Guess holds the evidence about a key whose first records were trimmed.
type Guess struct {
	Uncertain  bool    // Key.Last is either missing or a guess
	MaxBase    int64   // highest base seen in the key's records, or -1
	Candidates []int64 // offsets of the later records that the old nodes may have accepted
}

// Certain returns the Guess of a key whose whole history is known.
func Certain() Guess { return Guess{MaxBase: none} }

// Distrust returns the Guess of a key of which only the offset of its last record can be trusted.
// The key then waits for its next state record.
func Distrust(last int64) Guess {
	return Guess{Uncertain: true, MaxBase: last - 1, Candidates: []int64{last}}
}

// maxCandidates is how many records are remembered for an uncertain key. Until the next state
// record, any record whose base is not among them is rejected.
const maxCandidates = 16

// addCandidate remembers a record's offset, evicting the oldest one if the list is full.
func (g *Guess) addCandidate(offset int64) {
	g.Candidates = append(slices.Clone(g.Candidates[max(0, len(g.Candidates)+1-maxCandidates):]), offset)
}

// IsUncertain reports whether the replay cannot know the state of the record's key. prev is nil if
// the key has not appeared yet.
func (s *Step) IsUncertain(prev *Key) bool {
	if (prev != nil && !prev.Uncertain && !s.predatesOrigin(prev) && !s.correctsGuess(prev)) ||
		(prev == nil && (s.Origin == 0 || (s.Base == none && !s.nearOrigin()))) {
		return false
	}
	// a later base was lost in a truncation, so the record is rejected whatever the key's state was
	return s.Base < s.Offset && s.IsHistoryKnown()
}

// predatesOrigin reports whether a state record shows that a key existed before the origin,
// although the replay treated the key as new. That happens when a broker trims records that have
// not been rewritten yet. Only a live writer is trusted, because a dead node's records may be late.
func (s *Step) predatesOrigin(prev *Key) bool {
	_, alive := s.Nodes.OriginOf(s.Writer)
	return s.IsState && s.Base != none && s.Base < s.Origin && prev.MaxBase == none && alive
}

// correctsGuess reports whether a state record shows that the replay was wrong to accept the
// previous one. That is the case if the writer had read more of the log and, after the previous
// state's base, had accepted some other record instead of that state.
//
// A state record that restores truncated records proves nothing. Neither does one whose base is
// unknown and later than every accepted record, because that base may have been truncated.
func (s *Step) correctsGuess(prev *Key) bool {
	origin, alive := s.Nodes.OriginOf(s.Writer)
	hasReadMore := alive && origin < s.Origin
	followsPreviousBase := prev.MaxBase != none && s.Base > prev.MaxBase
	if s.Source == nil || !followsPreviousBase || !hasReadMore || !s.Nodes.AllValidateWith(store.FeatureCorrections) {
		return false
	}

	isKnownBase := slices.Contains(prev.Candidates, s.Base) && s.Nodes.AllValidateWith(store.FeatureStateRequests)
	if s.Base >= prev.Last && !isKnownBase {
		return false
	}
	return s.Source.Last == s.Base && s.Source.Time == s.BaseTime && s.Source.Since < prev.Since
}

// Decision is the result of GuessBase.
type Decision byte

// The decisions about a record of an uncertain key.
const (
	Reject  Decision = iota
	Accept           // treat the record's base as valid
	Discard          // reject the record, and discard the state that was guessed earlier
)

// GuessBase decides about a record for which IsUncertain is true, and updates k.Guess.
func (s *Step) GuessBase(k *Key) Decision {
	k.Uncertain = true
	decision := Reject
	switch {
	case k.Last != none && s.Base == k.Last && s.BaseTime == k.Time: // the guess is confirmed
		s.NoteAccepted(&k.Guess)
		return Accept
	case s.isBaseLost(k):
	case s.IsState && (s.Base > k.MaxBase || (s.Base == k.MaxBase && k.Last == none)):
		k.Guess = Guess{Uncertain: s.nearOrigin() || s.Base == k.MaxBase, MaxBase: s.Base}
		if k.Uncertain {
			k.addCandidate(s.Offset)
		}
		return Accept
	// the base was lost in a truncation
	case s.Base >= s.Origin && !slices.Contains(k.Candidates, s.Base):
	case s.Base > k.MaxBase:
		decision, k.MaxBase = Discard, s.Base
		k.Candidates = slices.DeleteFunc(slices.Clone(k.Candidates), func(at int64) bool { return at <= s.Base })
	}
	k.addCandidate(s.Offset)
	return decision
}

// isBaseLost reports whether the record's base was certainly lost in a truncation. That is the case
// if the replay has passed the base's offset without seeing a record of the key there, and cannot
// have forgotten one. Nodes that had read more rejected such a record, even a state record.
func (s *Step) isBaseLost(k *Key) bool {
	if s.Base < s.Origin || s.Time-s.BaseTime >= maxDelay || slices.Contains(k.Candidates, s.Base) {
		return false
	}
	return (k.MaxBase == none && len(k.Candidates) < maxCandidates) || (len(k.Candidates) > 0 && k.Candidates[0] < s.Base)
}

// NoteAccepted updates g for a record whose base is known to be valid.
func (s *Step) NoteAccepted(g *Guess) {
	g.Uncertain, g.Candidates = false, nil
	if s.IsState && g.MaxBase != none { // correctsGuess needs the base of the latest state record
		g.MaxBase = s.Base
	}
}

// NoteRejected updates g for a record that the base rule has rejected, and reports whether g has
// changed. If the key is known only from a state record, the old nodes may have accepted the
// record.
func (s *Step) NoteRejected(g *Guess) bool {
	if g.Uncertain || g.MaxBase == none {
		return false
	}
	g.addCandidate(s.Offset)
	return true
}
