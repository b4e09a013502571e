package testkit

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
)

// The system topics of an installation with the default prefix.
const (
	systemPrefix = "MQTT_SYS_"
	sessionTopic = systemPrefix + "SESSION"
	nodesTopic   = systemPrefix + "NODES"
)

// SystemBroker stores the system topics of a FakeCluster, each of which has one queue. It is
// separate from the other brokers, so that the session log keeps working when a test stops them or
// scripts their responses. The name server lists it only in the routes of the system topics,
// except for any that a test has added to FakeCluster.Topics. The channel's topic is on the same
// brokers as the registry.
type SystemBroker struct {
	broker *FakeBroker
	pulls  map[string]int // by topic; guarded by broker.Mu
}

func startSystemBroker(t testing.TB, f *FakeCluster) *SystemBroker {
	s := &SystemBroker{broker: &FakeBroker{Cluster: f, Name: "broker-system", Log: map[string][]Sent{}}, pulls: map[string]int{}}
	// Requests are served one at a time, so that store times increase with offsets.
	var serving sync.Mutex
	s.broker.Server = remotingtest.Start(t, func(r *remotingtest.Request) {
		serving.Lock()
		defer serving.Unlock()
		if r.Code == CodePull {
			s.broker.Mu.Lock()
			s.pulls[r.Fields["topic"]]++
			s.broker.Mu.Unlock()
		}
		s.broker.Handle(r)
	})
	return s
}

// Addr returns the broker's address.
func (s *SystemBroker) Addr() string { return s.broker.Server.Addr() }

// Pulls returns the number of pulls of a system topic that the broker has received.
func (s *SystemBroker) Pulls(topic string) int {
	s.broker.Mu.Lock()
	defer s.broker.Mu.Unlock()
	return s.pulls[topic]
}

// HoldSessionLog withholds the responses to pulls of the session log until the returned function is
// called. Records are still stored, but no node reads them, so no change completes and no node
// reads back its heartbeats.
func (s *SystemBroker) HoldSessionLog() (release func()) {
	s.broker.hold(sessionTopic + "/0")
	return func() { s.broker.hold("") }
}

// FillDisk makes the broker refuse all messages until the returned function is called.
func (s *SystemBroker) FillDisk() (repair func()) {
	s.broker.FillDisk()
	return s.broker.Repair
}

// SessionLog returns all messages of the session log, including the trimmed ones.
func (s *SystemBroker) SessionLog() []Sent { return slices.Clone(s.messages(sessionTopic)) }

// TrimSessionLog makes the messages below an offset unreadable, as if they had expired.
func (s *SystemBroker) TrimSessionLog(first int) {
	s.broker.Mu.Lock()
	defer s.broker.Mu.Unlock()
	s.broker.first = map[string]int{sessionTopic + "/0": first}
}

// Backdate makes the messages that are stored from now on look older by the given duration.
func (s *SystemBroker) Backdate(d time.Duration) {
	s.broker.Mu.Lock()
	defer s.broker.Mu.Unlock()
	s.broker.lag = d
}

// RestoreSessionLog replaces the session log with an earlier result of SessionLog.
func (s *SystemBroker) RestoreSessionLog(messages []Sent) {
	defer s.broker.AnswerPulls()
	s.broker.Mu.Lock()
	defer s.broker.Mu.Unlock()
	s.broker.Log[sessionTopic+"/0"] = slices.Clone(messages)
}

func (s *SystemBroker) messages(topic string) []Sent {
	s.broker.Mu.Lock()
	defer s.broker.Mu.Unlock()
	return s.broker.Log[topic+"/0"]
}
