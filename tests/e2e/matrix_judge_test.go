//go:build linux && long

package e2e

import (
	"slices"
	"time"
)

const (
	// recoveryTime is how long an app may take to be right after the cause of an event has gone.
	recoveryTime = 60 * time.Second
	// recentRounds is how many rounds a message may lag behind while the app counts as working.
	recentRounds = 5
)

// The faults that an app can have after any event.
const (
	doesNotSend    = "does not send"
	doesNotReceive = "does not receive"
	isNotOnline    = "is not shown online"
)

// outcome is the state of one app on one broker after an event. Without faults, it is right.
type outcome struct {
	faults  []string
	history string
	exited  bool
}

func (o outcome) isRight() bool { return len(o.faults) == 0 }

// directions returns in how many directions, of two, the app's messages flow.
func (o outcome) directions() (count int) {
	for _, fault := range []string{doesNotSend, doesNotReceive} {
		if !slices.Contains(o.faults, fault) {
			count++
		}
	}
	return count
}

func (o outcome) works() bool { return o.directions() == 2 }

// isWorseThan compares other faults only between apps that work. It does not help a dead app to be
// shown online, for example.
func (o outcome) isWorseThan(other outcome) bool {
	if !o.works() || !other.works() {
		return o.directions() < other.directions()
	}
	return slices.ContainsFunc(o.faults, func(fault string) bool { return !slices.Contains(other.faults, fault) })
}

// judge returns the outcome of each app, once all apps are right or have exited, but after
// recoveryTime at the latest. Only the messages of later rounds show that an app works.
func (s *site) judge(watchFor time.Duration, check func(*site, *app) []string) []outcome {
	began, firstRound := time.Now(), s.backEnd.round.Load()+1
	for ticks := time.Tick(roundTime); ; <-ticks {
		outcomes := s.examine(firstRound, check)
		mayImprove := slices.ContainsFunc(outcomes, func(o outcome) bool { return !o.isRight() && !o.exited })
		if elapsed := time.Since(began); elapsed >= recoveryTime || (elapsed >= watchFor && !mayImprove) {
			return outcomes
		}
	}
}

func (s *site) examine(firstRound int64, check func(*site, *app) []string) (outcomes []outcome) {
	status := s.backEnd.readStatus(len(s.apps))
	lastRound := s.backEnd.round.Load()
	for _, a := range s.apps {
		o := outcome{history: a.history(), exited: a.is(appExited)}
		var sends, receives bool
		for round := max(firstRound, lastRound-recentRounds); round <= lastRound && !o.exited; round++ {
			sends = sends || s.backEnd.inbox.Count(readingOf(a, round)) > 0
			receives = receives || a.count("message", commandOf(round)) > 0
		}
		o.faults = slices.Concat(
			faultIf(!sends, doesNotSend),
			faultIf(!receives, doesNotReceive),
			faultIf(o.exited || status[a.statusTopic()] != "online", isNotOnline),
		)
		if check != nil {
			o.faults = append(o.faults, check(s, a)...)
		}
		outcomes = append(outcomes, o)
	}
	return outcomes
}

func faultIf(isFaulty bool, fault string) []string {
	if isFaulty {
		return []string{fault}
	}
	return nil
}

// faultsInCounts returns the faults of messages that should each have arrived once.
func faultsInCounts(what string, counts []int) []string {
	return slices.Concat(
		faultIf(slices.Contains(counts, 0), "misses "+what),
		faultIf(slices.ContainsFunc(counts, func(n int) bool { return n > 1 }), "repeats "+what),
	)
}

// checkBulk checks that the app has received all messages of backEnd.publishBulk.
func checkBulk(_ *site, a *app) []string {
	isMissing := func(payload string) bool { return a.count("message", payload) == 0 }
	return faultIf(slices.ContainsFunc(bulkPayloads("all"), isMissing), "misses messages")
}

// checkBurst checks that each message of the app's burst has arrived once. QoS 1 allows duplicates,
// but only after a disconnect, for which a burst is no reason.
func checkBurst(s *site, a *app) []string {
	var counts []int
	for _, payload := range bulkPayloads(a.name()) {
		counts = append(counts, s.backEnd.inbox.Count(payload))
	}
	return faultsInCounts("messages of its burst", counts)
}

// checkExactlyOnce checks that each acknowledged command has arrived once, and no reading twice. A
// reading may be missing, because some libraries reject a publish while they are offline.
func checkExactlyOnce(s *site, a *app) []string {
	var commands []int
	var repeatsReadings bool
	lastRound := s.backEnd.round.Load()
	for round := range lastRound {
		_, isAccepted := s.backEnd.accepted.Load(round)
		isDue := isAccepted && round >= s.firstRound && round < lastRound-recentRounds
		if count := a.count("message", commandOf(round)); count > 0 || isDue {
			commands = append(commands, count)
		}
		repeatsReadings = repeatsReadings || s.backEnd.inbox.Count(readingOf(a, round)) > 1
	}
	return append(faultsInCounts("commands", commands), faultIf(repeatsReadings, "repeats readings")...)
}

// checkCompleted also checks that no delivered message was reported as failed.
func checkCompleted(s *site, a *app) []string {
	return append(checkExactlyOnce(s, a), faultIf(a.count("refused") > 0, "reports a failed publish")...)
}

// checkInputs checks that each of Node-RED's overlapping inputs gets each command once. The other
// apps have one handler for all filters, and may get a copy for each.
func checkInputs(s *site, a *app) []string {
	if a.library != "nodered" {
		return nil
	}
	var counts []int
	// The commands of the last rounds may be in flight.
	settled := s.backEnd.round.Load() - recentRounds
	for round := settled - recentRounds; round <= settled; round++ {
		for _, filter := range s.event.allFilters() {
			counts = append(counts, a.count("input", filter, commandOf(round)))
		}
	}
	return faultsInCounts("commands on an input", counts)
}
