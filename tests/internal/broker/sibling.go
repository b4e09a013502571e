package broker

import (
	"slices"
	"testing"
)

// StartSibling starts another broker with the options of b, further settings, and its own data
// directory. On RocketMQ, it joins the cluster of b.
func (b *Broker) StartSibling(t testing.TB, set ...string) *Broker {
	t.Helper()
	o := b.opts
	o.Dir, o.Set = "", slices.Concat(o.Set, set)
	return Start(t, o)
}
