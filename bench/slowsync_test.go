//go:build long

package main

import (
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

// The rows for a slower disk would be wrong if strace missed the syncs of the broker.
func TestSlowSyncsDelayEveryAcknowledgment(t *testing.T) {
	kinds := peer.Kinds()
	slow := kinds[slices.IndexFunc(kinds, func(k peer.Kind) bool { return k.Needs == "strace" })]
	dir := t.TempDir()
	if err := build(options{module: "."}, dir, []peer.Kind{slow}); err != nil {
		t.Fatal(err)
	}

	b := &bench{measure: time.Second, timeout: time.Minute, programs: dir, base: dir, attempts: 1}
	o, err := b.try(matching("puback")[0], slow)
	if err != nil {
		t.Fatal(err)
	}
	// The histogram's buckets are a few percent wide.
	if fastest := o.ack.Quantile(0.01); fastest < 4800*time.Microsecond {
		t.Errorf("a PUBACK took only %s", fastest)
	}
}
