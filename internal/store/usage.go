package store

import "github.com/rocketmqtt/rocketmqtt/internal/base/fair"

// Usage says how much each user holds in the session log, on all nodes together. A write is counted
// before it completes.
type Usage struct {
	Sessions              fair.Usage // the persistent sessions
	Delayed, DelayedBytes fair.Usage // see Delayed.Size
}

// HolderOf returns the user against which the sessions of a principal count.
func HolderOf(principal string) string {
	if principal == ConsumerPrincipal || principal == AnyUser || principal == Importing {
		return fair.Nobody
	}
	return principal
}

// Holder returns the user against which a message of p counts.
func (p Publisher) Holder() string {
	if p.Client == "" {
		return fair.Nobody
	}
	return HolderOf(p.User)
}

// Holder returns the user against which d counts.
func (d *Delayed) Holder() string { return NewPublisher(d.Publisher, d.User).Holder() }
