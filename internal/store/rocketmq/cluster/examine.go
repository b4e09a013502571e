package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// Finding is a human-readable result of Examine.
type Finding struct {
	Level Level
	Text  string
	Hint  string // suggested fix; empty if there is none
}

// Level is the severity of a Finding.
type Level int

// The severities of a Finding, in increasing order.
const (
	LevelOK Level = iota
	LevelWarning
	LevelError
)

// Examine diagnoses a RocketMQ cluster. It fetches the broker list from a name server and then
// queries each broker at its registered address. It changes nothing.
func Examine(ctx context.Context, client *remoting.Client, namesrv string) []Finding {
	began := time.Now()
	info, err := client.ClusterInfo(ctx)
	if errors.Is(err, remoting.ErrProxy) {
		return []Finding{{Text: fmt.Sprintf("RocketMQ proxy %s: %v", namesrv, time.Since(began).Round(time.Millisecond))}}
	}
	if err != nil {
		hint := hintFor(err)
		if hint == "" {
			hint = health.RocketMQNameServersDown.Hint
		}
		return []Finding{{LevelError, fmt.Sprintf("name server %s does not answer: %v", namesrv, err), hint}}
	}

	all := []Finding{
		{Text: fmt.Sprintf("name server %s: %v, %d brokers", namesrv, time.Since(began).Round(time.Millisecond), len(info.Brokers))},
	}
	if len(info.Brokers) == 0 {
		return append(all, Finding{LevelError, health.RocketMQHasNoBroker.Warning, health.RocketMQHasNoBroker.Hint})
	}

	// The brokers are queried in parallel, but reported in the order of their names.
	var mu sync.Mutex
	found := map[string][]Finding{}
	names := slices.Sorted(maps.Keys(info.Brokers))
	ForEachParallel(names, func(name string) {
		f := examineBroker(ctx, client, name, info.Brokers[name].Addrs[masterID])
		mu.Lock()
		defer mu.Unlock()
		found[name] = f
	})

	for _, name := range names {
		all = append(all, found[name]...)
	}
	return all
}

// examineBroker diagnoses the master of one broker.
func examineBroker(ctx context.Context, client *remoting.Client, name, addr string) []Finding {
	if addr == "" {
		return []Finding{
			{LevelError, "broker " + name + " has no master, so it accepts no messages", "start its master, or promote a slave"},
		}
	}

	began := time.Now()
	state, err := client.BrokerRuntime(ctx, addr)
	took := time.Since(began)
	switch {
	case err != nil && IsUnreachable(err):
		return []Finding{
			{
				LevelError, fmt.Sprintf("broker %s registered the address %s, which does not answer: %v", name, addr, err),
				health.RocketMQBrokerUnreachable.Hint,
			},
		}
	case err != nil:
		return []Finding{
			{
				LevelWarning, fmt.Sprintf("broker %s at %s does not report its status: %v", name, addr, err),
				"it responds, but the account lacks a permission; see docs/rocketmq/setup.md",
			},
		}
	default:
		all := []Finding{
			{Text: fmt.Sprintf("broker %s at %s: %v, RocketMQ %s", name, addr, took.Round(time.Millisecond), state["brokerVersionDesc"])},
		}
		if found, err := clockOf(state); err == nil && time.Until(found).Abs() >= MaxClockSkew {
			all = append(all, Finding{
				LevelError, fmt.Sprintf("the clock of broker %s differs from the local clock by %v",
					name, time.Until(found).Round(time.Minute)), health.RocketMQClockSkewed.Hint,
			})
		}
		return append(all, examineSettings(ctx, client, name, addr)...)
	}
}

func examineSettings(ctx context.Context, client *remoting.Client, name, addr string) []Finding {
	conf, err := client.BrokerConfig(ctx, addr)
	if err != nil {
		return nil // With access control enabled, only administrators may read the settings.
	}
	return append(examineDurability(name, parseDurability(conf)), examineWaits(name, conf)...)
}

// examineDurability returns a finding if the broker can lose acknowledged messages.
func examineDurability(name string, k brokerDurability) []Finding {
	switch {
	case k.setting == dledger5:
		return []Finding{
			{LevelWarning, fmt.Sprintf("broker %s has %s: a crash can lose acknowledged messages", name, k.setting), dledger5Hint},
		}
	case k.replicated:
	case k.level == durabilityWeak:
		return []Finding{
			{
				LevelWarning, fmt.Sprintf("broker %s has %s: a crash can lose acknowledged messages", name, k.setting),
				"docs/rocketmq/storage.md lists the durability of each setting",
			},
		}
	case k.level == durabilityPageCache:
		return []Finding{
			{
				LevelWarning, fmt.Sprintf("broker %s has %s: a power loss can lose acknowledged messages", name, k.setting),
				"set flushDiskType=SYNC_FLUSH to prevent this",
			},
		}
	}
	return nil
}
