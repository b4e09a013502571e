package store

// Version is the version of the cluster's rules that a node announces in its heartbeats. It is 0
// for a node that announces none. Each version has the features of all earlier ones.
type Version int64

// CurrentVersion is the version that this code implements. A change that the nodes of the last
// release would misread needs a new version, and a Feature to ask for it.
const CurrentVersion Version = 10

// Feature is something that a node may use only while all live nodes support it. Its value is the
// first Version that does.
type Feature int64

// The features, grouped by the first release that announces them. Their values are stored in
// heartbeats and views, and must never change.
const (
	// Before 0.3. These decide whether a record of the session log is accepted.
	FeatureCorrections    Feature = 1 // of guesses, and of partly read histories
	FeatureTrimmedFences  Feature = 2 // fences of a node with trimmed heartbeats
	FeatureRepeatedFences Feature = 3 // fences after a repeated heartbeat
	FeatureStateRequests  Feature = 4 // rejected requests, and corrections based on them
	FeatureSecondBases    Feature = 5 // state records with a second base

	// 0.3
	FeatureSnapshots Feature = 6 // snapshots of the session log
	FeatureDelayed   Feature = 6 // delayed messages
	FeatureImports   Feature = 6 // imported messages

	// 0.4, which also never serves a guessed state
	FeatureOrderedGroups Feature = 7
	FeatureEventWills    Feature = 7 // disconnect events that are stored in advance

	// 0.5
	FeatureMoves Feature = 8 // queues that move to another broker
	FeatureUsers Feature = 8 // the list of stored users

	// 0.6
	FeatureQuotas  Feature = 9 // quotas of units in all groups
	FeatureChannel Feature = 9 // the Channel between the nodes

	// 0.9
	FeatureRenewals      Feature = 10 // renewing sessions, which any version can then resume
	FeatureUnusualTopics Feature = 10 // reading listed RocketMQ topics with % or | in their names
)

// Supports reports whether a node of this version has the feature.
func (v Version) Supports(f Feature) bool { return int64(v) >= int64(f) }
