package users

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
)

// Two concurrent changes of a name are merged as if two nodes had made them, so a deletion neither
// waits for a slow import nor is undone by it. See turns for the changes that do wait.

// Set creates users or replaces their passwords. It stores nothing unless all changes are valid and
// fit. They are durable when it returns.
func (l *List) Set(ctx context.Context, changes []Change) ([]Result, error) {
	if err := validateAll(changes); err != nil {
		return nil, err
	}
	current, err := l.prepare(ctx, true)
	if err := cmp.Or(err, l.checkChanges(slices.Values(changes))); err != nil {
		return nil, err
	}
	drafts, release, err := l.begin(ctx, changes)
	if err != nil {
		return nil, err
	}
	defer release()
	// Hashing can take a minute. The versions date from before it, so that changes in the meantime
	// win, and no password that they have ended is kept.
	now := l.opts.Now().UnixMilli()
	if err := l.hashAll(ctx, drafts); err != nil {
		return nil, err
	}
	results, entries := make([]Result, len(drafts)), make([]entry, 0, len(drafts))
	for i := range drafts {
		e, err := l.decide(&drafts[i], now, current)
		if err != nil {
			return nil, err
		}
		results[i] = drafts[i].Result
		if e != "" {
			entries = append(entries, e)
		}
	}
	if err := l.store(ctx, entries, replica.Synced); err != nil {
		return nil, err
	}
	l.confirmAdded(ctx, drafts, results)
	return results, nil
}

// begin waits for the turn of the changes, and then reads their users.
func (l *List) begin(ctx context.Context, changes []Change) (drafts []draft, release func(), err error) {
	drafts = make([]draft, len(changes))
	names, exclusive := make([]string, 0, len(changes)), false
	for i, c := range changes {
		drafts[i].Change = c
		if c.UnlessExists && l.Get(c.Name).isLive() {
			// The change takes no turn, so it must not create the user after a later deletion.
			drafts[i].Outcome = Exists
		} else {
			names, exclusive = append(names, c.Name), exclusive || c.UnlessExists
		}
	}

	release, err = l.turns.await(ctx, names, exclusive)
	for i := range drafts {
		d := &drafts[i]
		d.began = l.Get(d.Name)
		if d.UnlessExists && d.began.isLive() {
			d.Outcome = Exists // created during the wait, so there is nothing to hash
		}
	}
	return drafts, release, err
}

// confirmAdded withdraws the passwords of the added users that another node has created at the same
// time, and whose entries have prevailed.
func (l *List) confirmAdded(ctx context.Context, drafts []draft, results []Result) {
	isAdded := func(d draft) bool { return d.UnlessExists && d.Outcome == Created }
	if l.cluster == nil || !slices.ContainsFunc(drafts, isAdded) {
		return
	}

	_, _ = l.catchUp(ctx, false) // the users are stored, so the caller needs the passwords anyway
	for i, d := range drafts {
		hashes := l.Hashes(d.Name) // nil if the user has been deleted since
		hasLost := hashes != nil && !slices.Contains(hashes, d.Hash)
		if isAdded(d) && hasLost {
			results[i] = Result{Outcome: Exists}
		}
	}
}

// Check returns the reason why Set would currently refuse any number of valid changes.
func (l *List) Check(ctx context.Context, changes iter.Seq[Change]) error {
	if _, err := l.prepare(ctx, true); err != nil {
		return err
	}
	return l.checkChanges(changes)
}

func (l *List) checkChanges(changes iter.Seq[Change]) error {
	var more amount
	for c := range changes {
		old := l.Get(c.Name)
		creates := old == "" || (!old.isLive() && !c.UnlessRevoked)
		if creates {
			more.add(amount{1, c.maxSize() - amountOf(old).bytes}, 1)
		}
		if creates && old != "" {
			more.bytes += maxMarkSize
		}
		if more.users > MaxUsers || more.bytes > l.opts.MaxBytes {
			break // the caller may need memory for each change
		}
	}
	return l.checkRoom(more)
}

// maxSize returns an upper bound for the memory of the user that c creates.
func (c *Change) maxSize() int64 {
	const chosenHash, generatedHash, otherFields = 114, 31, 40
	hash := generatedHash
	if c.Password != "" {
		hash = chosenHash
	}
	return int64(entryOverhead + len(c.Name) + cmp.Or(len(c.Hash), hash) + otherFields)
}

// prepare precedes each change, which then follows all acknowledged ones regardless of clocks.
func (l *List) prepare(ctx context.Context, toAdd bool) (current bool, err error) {
	if l.cluster != nil && !l.cluster.AllSupportUsers() {
		return false, ErrOldNodes
	}
	return l.catchUp(ctx, toAdd)
}

// Refresh merges the changes that other nodes have acknowledged. Its errors wrap ErrUnavailable.
func (l *List) Refresh(ctx context.Context) error {
	_, err := l.catchUp(ctx, false)
	return err
}

// RefreshAll is like Refresh, but returns ErrNotCurrent if a change may still be missing.
func (l *List) RefreshAll(ctx context.Context) error {
	current, err := l.catchUp(ctx, false)
	if err == nil && !current {
		return ErrNotCurrent
	}
	return err
}

func (l *List) catchUp(ctx context.Context, toAdd bool) (current bool, err error) {
	if l.cluster == nil {
		return true, nil
	}
	current, err = l.cluster.CatchUp(ctx, toAdd)
	if err != nil {
		return false, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return current, nil
}

// store makes entries durable before it applies them. Otherwise a failed call would replace a
// device's password with a generated one that nobody has seen.
func (l *List) store(ctx context.Context, entries []entry, mode replica.Mode) error {
	var more amount
	for _, e := range entries {
		more.add(l.growth(e), 1)
	}
	release, err := l.reserve(more)
	if err != nil {
		return err
	}
	defer release()
	switch {
	case len(entries) == 0 || ctx.Err() != nil:
		return ctx.Err()
	case l.cluster == nil:
		return l.Put(entries, mode)
	}
	if err := l.cluster.Write(ctx, l.Notes(slices.Values(entries))); err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	l.Apply(entries)
	_ = l.Save() // RocketMQ has the entries, and the Cluster retries and reports this
	return nil
}

// Delete revokes users, ends their connections on this node, and reports which of them existed.
func (l *List) Delete(ctx context.Context, names []string) (found []bool, err error) {
	if err := checkBatch(len(names)); err != nil {
		return nil, err
	}
	ctx = context.WithoutCancel(ctx) // the Cluster has timeouts of its own
	now := l.opts.Now().UnixMilli()
	current, stale := l.prepare(ctx, false)
	// Saving a tombstone would create a journal, which the next start may take for the whole list.
	lacksList := !l.Ready() || l.Len() == 0
	if errors.Is(stale, ErrOldNodes) || (!current && lacksList) {
		return nil, cmp.Or(stale, ErrUnavailable)
	}

	var tombstones []entry
	var more amount
	for _, name := range names {
		e := l.Get(name)
		found = append(found, e.isLive())
		// Unless the list is current, the user may have been created in the meantime. A tombstone
		// with an invalid name would make the journal unreadable.
		mayExistUnseen := !current && checkName(name) == nil
		if e.isLive() || mayExistUnseen {
			e = e.tombstone(name, now)
			more.add(l.growth(e), 1)
		}
		if e != "" { // an earlier tombstone may not have reached RocketMQ yet
			tombstones = append(tombstones, e)
		}
	}

	release, err := l.reserve(more)
	if err != nil {
		return nil, err
	}
	defer release()
	return found, l.revoke(ctx, tombstones, stale)
}

// revoke stores tombstones. In a cluster, it applies them first, so that an outage does not protect
// a stolen device.
func (l *List) revoke(ctx context.Context, tombstones []entry, stale error) error {
	switch {
	case len(tombstones) == 0:
		return nil
	case l.cluster == nil:
		return l.Put(tombstones, replica.Urgent)
	}
	l.Apply(tombstones)
	unshared := stale
	if stale == nil {
		unshared = l.cluster.Write(ctx, l.Notes(slices.Values(tombstones)))
	}
	switch unsaved := l.Save(); {
	case unshared == nil:
		return nil
	case unsaved != nil:
		return unsaved
	}
	return fmt.Errorf("%w: %s", ErrNotShared, unshared.Error())
}
