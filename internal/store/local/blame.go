package local

import (
	"fmt"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// This file says what has filled the disk, and what would help. Every report of a shortage gets its
// text from here, whether the disk is full, nearly full, or full for one user.

const (
	// namedHolders is the number of backlogs that a report names.
	namedHolders = 3
	// The usual room is sampled at roomInterval, and takes about a day to follow a loss.
	roomInterval, roomSamples = time.Minute, 24 * 60
)

// ownUse is what the latest census has found in the store itself.
type ownUse struct {
	bytes   int64 // that the reclaimer may not delete
	largest fair.Holder
}

// DiskHolder explains a shortage of disk space, without any I/O. The result is kept up to date
// while Stats.NearlyFull or Stats.Full is set.
func (s *Store) DiskHolder() fair.Holder { return s.reclaimer.explainShortage() }

// explainShortage may be called by any goroutine.
func (r *reclaimer) explainShortage() fair.Holder {
	if e := r.returning.blame.Load(); e != nil && (r.ledger.IsFull() || r.isStuck.Load()) {
		return fair.Holder{Cause: e.cause, Remedy: e.hint}
	}
	own, reserve := r.ownUse.Load(), r.ledger.Sizes().Reserve
	if own == nil {
		return fair.Holder{Remedy: r.howToEnlarge()}
	}

	// Other programs are the cause if they have taken space with which the store would be well off.
	// They usually take the reserve of a disk that the store has filled, which does not count.
	usual := r.usualRoom.Load()
	hasLostRoom := usual-r.room() > reserve && usual-reserve > own.bytes+own.bytes/2

	const removeOthers = "remove other files from the disk"
	isShared := r.ledger.Quota() == 0 && !r.isInMemory
	switch {
	case isShared && hasLostRoom:
		return fair.Holder{
			Cause:  fmt.Sprintf("other files have filled the disk, of which the store itself needs only %d bytes", own.bytes),
			Remedy: removeOthers + ", or enlarge it",
		}
	case own.bytes >= reserve:
		return own.largest
	case isShared:
		return fair.Holder{Cause: "the store itself holds little", Remedy: removeOthers + ", or lower diskReserve"}
	}
	return fair.Holder{Cause: "the store itself holds little", Remedy: r.howToEnlarge() + ", or lower diskReserve"}
}

func (r *reclaimer) howToEnlarge() string {
	switch {
	case r.isInMemory:
		return "raise maxMemoryStoreBytes"
	case r.ledger.Quota() > 0:
		return "raise the quota"
	}
	return "free disk space"
}

// room returns the space that the store has or could take, which only other programs change.
func (r *reclaimer) room() int64 {
	u, indexes := r.ledger.Usage(), r.surveyor.topics
	return u.Free + u.View + r.size() + indexes.log.Bytes() + indexes.kept.Bytes()
}

// sampleRoom updates usualRoom. The sizes alone cannot tell who has filled a disk, because most of
// it may always have belonged to the operating system.
func (r *reclaimer) sampleRoom() {
	if r.ledger.IsFull() || r.nearlyFull.Load() || time.Now().Before(r.nextRoomSample) {
		return
	}
	room := r.room()
	if !r.nextRoomSample.IsZero() { // otherwise usualRoom is a guess
		usual := r.usualRoom.Load()
		room = max(room, usual-(usual-room)/roomSamples)
	}
	r.usualRoom.Store(room)
	r.nextRoomSample = time.Now().Add(roomInterval)
}

// guessRoom sets usualRoom for a store that has yet to see its disk with enough space.
func (r *reclaimer) guessRoom() {
	if disk, err := r.opts.FS.GetDiskUsage(r.opts.Dir); err == nil {
		r.usualRoom.Store(int64(min(disk.TotalBytes/2, maxCapacity)))
	}
}

// refreshOwnUse takes a census for the reports, with at most 2% of the reclaimer's time. isNew
// means that the problem is about to be reported for the first time.
func (r *reclaimer) refreshOwnUse(isNew bool) {
	const interval = time.Second
	began := time.Now()
	if wait := r.nextOwnUse.Sub(began); wait > 0 || (!isNew && wait > -interval) {
		return
	}
	_, _ = r.takeCensus(r.capacity(), r.log.Next(0)) // the reclaimer's other scans report errors
	r.nextOwnUse = after(began, 50)
}

// describeOwnUse names the largest part of what a census has found, and whom it belongs to.
func (r *reclaimer) describeOwnUse(c *census) *ownUse {
	_, delayed := r.log.CountDelayed()
	retained := r.view.retainedBytes.Load()
	sessions := max(view.SessionBytes(r.view.db)-delayed, 0) // delayed messages are sessions too
	pending, largestInView := c.backlog.all.Total(), max(retained, delayed, sessions)

	h := c.total.all.Largest(diskResource)
	publisher := c.publishers.Largest("")
	if publisher.Percent <= 50 {
		publisher = fair.Holder{}
	}
	switch {
	case pending >= space.ViewCopies*largestInView:
		h.Cause, h.Remedy = r.describeBacklogs(c.largest, pending, publisher.User)
	case largestInView == retained:
		h.Cause = fmt.Sprintf("retained messages take %d bytes", retained)
		h.Remedy = "clear retained messages (rocketmqtt retained clear FILTER)"
	case largestInView == delayed:
		h.Cause = fmt.Sprintf("delayed messages take %d bytes", delayed)
		h.Remedy = "cancel delayed messages (rocketmqtt delayed clear FILTER)"
	default:
		h, publisher = r.view.tally.Usage.Sessions.Largest("the sessions"), fair.Holder{}
		h.Cause = fmt.Sprintf("stored sessions take %d bytes", sessions)
		h.Remedy = "delete unused sessions (rocketmqtt sessions delete --offline)"
	}

	if publisher.User != "" {
		h.Cause += fmt.Sprintf("; client %.100q has published %d%% of the stored bytes", publisher.User, publisher.Percent)
	}
	h.Remedy += ", or " + r.howToEnlarge()
	return &ownUse{pending + space.ViewCopies*(retained+delayed+sessions), h}
}

// describeBacklogs names the readers that keep the pending messages. publisher is the client that
// has published most of them, or "".
func (r *reclaimer) describeBacklogs(largest []store.Backlog, pending int64, publisher string) (cause, remedy string) {
	var parts []string
	for _, b := range largest {
		parts = append(parts, fmt.Sprintf("%.100q (%d bytes in %d messages)", b.Recipient, b.Bytes, b.Messages))
	}
	cause = "the largest backlogs belong to " + strings.Join(parts, ", ")

	// A message stays until its last reader has it, so one reader can end the shortage only if the
	// next does not need the same messages.
	isDominant := func(i int) bool { return i < len(largest) && 2*largest[i].Bytes > pending }
	if !isDominant(0) || isDominant(1) {
		return cause, "let the subscribers read their backlog, or delete their sessions (rocketmqtt sessions list)"
	}

	name := largest[0].Recipient
	head, _ := view.HeadOf(r.view.db, name) // without it, the remedy is less precise
	switch {
	case largest[0].IsGroup:
		remedy = fmt.Sprintf("connect more members of group %.100q to read its backlog", name)
	case store.KindOf(name).IsConsumer():
		remedy = "let " + store.ConsumerLabel(strings.TrimPrefix(name, store.ConsumerPrefix)) + " pass on its backlog"
	case head != nil && !head.Connected: // publishing less would free nothing
		return cause, fmt.Sprintf("connect the offline client %.100q so that it reads its backlog, or discard that with its session "+
			"(rocketmqtt sessions delete %s)", name, health.Argument(name, "ID"))
	default:
		remedy = fmt.Sprintf("make client %.100q read and acknowledge its backlog", name)
	}
	if publisher != "" {
		remedy += fmt.Sprintf(", or make client %.100q publish less (maxPublishRate and maxPublishBytes limit every client)", publisher)
	}
	return cause, remedy
}
