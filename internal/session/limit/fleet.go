package limit

import (
	"hash/maphash"
	"maps"
	"time"
)

// A whole fleet can share one user name and the address of a load balancer, so its stale devices
// would use up the attempts of that name. A throttle for each client ID alone is no answer, because
// a guesser chooses a new ID for every guess. Neither may a device that has succeeded before skip
// the throttle, because a right guess would then skip it too.
//
// The name therefore keeps its rate, and divides it among lanes by what the client ID has tried
// before. Stale devices leave the lane of new IDs after one attempt, and a device that was refused
// unchecked does not retry in the lane that a guesser has filled.

// lane classifies an attempt by the earlier attempts of its client ID at its address.
type lane byte

const (
	// laneRetry has the passwords that were refused unchecked, and every attempt of a name that is
	// not a fleet's. It gets the part of the rate that the next two lanes leave.
	laneRetry lane = iota
	// laneNewID has the client IDs that have not been refused.
	laneNewID
	// laneNewPassword has the other IDs if the password is new, as it is after an update.
	laneNewPassword
	// laneRepeat has the passwords that have already failed. They tell a guesser nothing, so they
	// have a count and a rate of their own. They are still checked, because the key may change.
	laneRepeat
	numLanes
)

const (
	// guessLanes is the number of lanes that share a name's rate.
	guessLanes = 3
	// maxRefusals allows for the client ID and one password of maxTracked devices.
	maxRefusals = 2 * maxTracked
	// forgetRefusalAfter is longer than the reconnect delays of client libraries.
	forgetRefusalAfter = time.Hour
)

// Device describes the attempt of a client whose user name is shared by a fleet.
type Device struct {
	Listener           string // another listener may check the same password in another way
	ClientID, Password []byte
}

// refusals remembers the client IDs and the passwords that were refused, by their hashes. Throttled
// attempts add entries at any rate, so it is separate from the tables that enforce the rate. Losing
// an entry only changes a lane.
type refusals map[uint64]refusal

type refusal struct {
	at      int64 // in Unix seconds
	isWrong bool  // the password was checked
}

// refusalKeys are the keys of one attempt. They are zero unless the attempt has a Device.
type refusalKeys struct{ id, password uint64 }

func (d *Device) keys(seed maphash.Seed, login loginKey) refusalKeys {
	if d == nil {
		return refusalKeys{}
	}
	id := maphash.Comparable(seed, struct {
		login    loginKey
		listener string
		id       uint64
	}{login, d.Listener, maphash.Bytes(seed, d.ClientID)})
	return refusalKeys{id, maphash.Comparable(seed, [2]uint64{id, maphash.Bytes(seed, d.Password)})}
}

func (r refusals) laneOf(k refusalKeys) lane {
	password, hasPassword := r[k.password]
	_, hasID := r[k.id]
	switch {
	case password.isWrong:
		return laneRepeat
	case hasPassword || k == (refusalKeys{}):
		return laneRetry
	case hasID:
		return laneNewPassword
	}
	return laneNewID
}

// add records a refused attempt. isWrong says whether its password was checked.
func (r *refusals) add(k refusalKeys, isWrong bool, now time.Time) {
	if k == (refusalKeys{}) {
		return
	}
	if *r == nil {
		*r = refusals{}
	}
	all := *r
	all[k.id] = refusal{at: now.Unix()}
	all[k.password] = refusal{at: now.Unix(), isWrong: isWrong || all[k.password].isWrong}
	for len(all) > maxRefusals {
		for random := range all {
			delete(all, random)
			break
		}
	}
}

func (r refusals) remove(k refusalKeys) {
	delete(r, k.id)
	delete(r, k.password)
}

func (r refusals) prune(now time.Time) {
	oldest := now.Add(-forgetRefusalAfter).Unix()
	maps.DeleteFunc(r, func(_ uint64, one refusal) bool { return one.at < oldest })
}

// laneTimes holds the earliest next attempt in each lane of a throttled name.
type laneTimes [numLanes]time.Time

// take counts an attempt of a name that may make one guess per pause.
func (next *laneTimes) take(l lane, pause time.Duration, now time.Time) {
	if l == laneRetry || l == laneRepeat {
		next[l] = now.Add(pause)
		return
	}
	next[l] = now.Add(guessLanes * pause)
	next.postpone(laneRetry, now)
	next[laneRetry] = next[laneRetry].Add(pause)
}

// postpone closes a lane at least until the given time.
func (next *laneTimes) postpone(l lane, until time.Time) {
	if until.After(next[l]) {
		next[l] = until
	}
}
