package users

import (
	"context"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
)

// EndOld ends the old passwords of users, and the connections that use them. It returns how many
// users had one, and the names that are not users. The change is durable when it returns.
func (l *List) EndOld(ctx context.Context, names []string) (ended int, unknown []string, err error) {
	if err := checkBatch(len(names)); err != nil {
		return 0, nil, err
	}
	release, err := l.turns.await(ctx, slices.Clone(names), true)
	if err != nil {
		return 0, nil, err
	}
	defer release()
	switch current, err := l.prepare(ctx, false); {
	case err != nil:
		return 0, nil, err
	case !current:
		// An unseen rotation would be undone, which locks out the devices that have followed it.
		return 0, nil, ErrNotCurrent
	}

	var entries []entry
	for _, name := range names {
		switch f := l.Get(name).fields(); {
		case f.hash == "":
			unknown = append(unknown, name)
		case len(l.stillValid(f.old)) > 0:
			// The smallest step beats the rotations that would keep an ended password, loses to
			// every concurrent reset, and preserves the time at which the password was set.
			f.version, f.old = f.version+1, nil
			entries = append(entries, f.encode())
		}
	}
	if err := l.store(ctx, entries, replica.Urgent); err != nil {
		return 0, nil, err
	}
	return len(entries), unknown, nil
}
