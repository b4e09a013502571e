package migrate

import "github.com/rocketmqtt/rocketmqtt/internal/store"

// none stands for a missing offset.
const none int64 = -1

const (
	// maxDelay is how late a duplicate of a record may be stored, in milliseconds.
	maxDelay = 10 * 60 * 1000
	// MaxSilence is the longest gap between a live node's heartbeats, in milliseconds. It is
	// shorter than the timeout after which other nodes fence it.
	MaxSilence = 5000
)

// Nodes is a queue's node table as of the record that is being replayed.
type Nodes interface {
	// MayBeKnown reports whether a live node that the writer knew of may have read an offset.
	MayBeKnown(offset int64, writer uint64) bool
	// AllValidateWith reports whether every live node validates records with the feature.
	AllValidateWith(store.Feature) bool
	// OriginOf returns the offset at which a node started to read, if it is known to be alive.
	OriginOf(node uint64) (origin int64, alive bool)
}

// Step is one record of a replay. Times are store times in Unix milliseconds.
type Step struct {
	Nodes              Nodes
	Origin, OriginTime int64 // the first record of the replay

	Offset, Time   int64
	Writer         uint64
	Base, BaseTime int64
	IsState        bool
	Source         *Key // the key as a state record describes it, or nil
}

// nearOrigin reports whether the record may be a duplicate of a trimmed one.
func (s *Step) nearOrigin() bool { return s.Origin > 0 && s.Time < s.OriginTime+maxDelay }

// IsHistoryKnown reports whether a live node may have read the records before the origin.
func (s *Step) IsHistoryKnown() bool { return s.Nodes.MayBeKnown(s.Origin-1, s.Writer) }

// MayAssumeBase reports whether the trimmed base of a heartbeat or fence is assumed to be correct.
// assumed is the last such base of the same node. A base is assumed only once, because nodes that
// had read more of the log rejected a second record with the same base.
func (s *Step) MayAssumeBase(assumed int64) bool { return assumed < s.Base && s.Base < s.Origin }

// CanValidateFence reports whether the replay can tell if a fence names the fenced node's last
// accepted heartbeat. last is the offset of the last one that was replayed. Near the origin, the
// heartbeat may have been trimmed, and the base is then trusted if the node has been silent for
// long enough. The replay may also have seen only a repetition, which MayAssumeBase detects.
func (s *Step) CanValidateFence(last int64) bool {
	switch {
	case s.Base == last || !s.nearOrigin():
		return true
	case last == none:
		return s.Time >= s.OriginTime+MaxSilence && s.Nodes.AllValidateWith(store.FeatureTrimmedFences)
	}
	return s.Nodes.AllValidateWith(store.FeatureRepeatedFences)
}

// MayHaveFenced reports whether nodes that had read more may have accepted a fence that the replay
// cannot validate. The fenced node's keys must then be distrusted.
func (s *Step) MayHaveFenced() bool {
	return s.Base < s.Origin && s.Time < s.OriginTime+MaxSilence && s.IsHistoryKnown()
}
