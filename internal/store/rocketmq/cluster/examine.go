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
	// Key names what was found, and where, but contains no measured values or errors. Several name
	// servers list the same brokers, so doctor shows only the first finding with each key. Findings
	// without a key are never merged.
	Key   string
	Level Level
	Text  string
	Cause error  // why a server does not answer, which Text omits; usually nil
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
	took := time.Since(began).Round(time.Millisecond)
	if errors.Is(err, remoting.ErrProxy) {
		return []Finding{{Key: "proxy " + namesrv, Text: fmt.Sprintf("RocketMQ proxy %s: %v", namesrv, took)}}
	}
	if err != nil {
		hint := hintFor(err)
		if hint == "" {
			hint = health.RocketMQNameServersDown.Hint
		}
		return []Finding{{
			Key: "unreachable " + namesrv, Level: LevelError, Text: "name server " + namesrv + " does not answer", Cause: err, Hint: hint,
		}}
	}

	all := []Finding{{Key: "namesrv " + namesrv, Text: fmt.Sprintf("name server %s: %v, %d brokers", namesrv, took, len(info.Brokers))}}
	if len(info.Brokers) == 0 {
		kind := health.RocketMQHasNoBroker
		return append(all, Finding{Key: kind.Name, Level: LevelError, Text: kind.Warning, Hint: kind.Hint})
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
		return []Finding{{
			Key: "no-master " + name, Level: LevelError,
			Text: "broker " + name + " has no master, so it accepts no messages", Hint: "start its master, or promote a slave",
		}}
	}

	began := time.Now()
	state, err := client.BrokerRuntime(ctx, addr)
	took := time.Since(began)
	master := name + " " + addr // name servers can disagree about the address
	switch {
	case err != nil && IsUnreachable(err):
		return []Finding{{
			Key: "unreachable " + master, Level: LevelError,
			Text: fmt.Sprintf("broker %s registered the address %s, which does not answer", name, addr), Cause: err,
			Hint: health.RocketMQBrokerUnreachable.Hint,
		}}
	case err != nil:
		return []Finding{{
			Key: "no-status " + master, Level: LevelWarning,
			Text: fmt.Sprintf("broker %s at %s does not report its status: %v", name, addr, err),
			Hint: GrantHint(err),
		}}
	default:
		all := []Finding{{
			Key:  "status " + master,
			Text: fmt.Sprintf("broker %s at %s: %v, RocketMQ %s", name, addr, took.Round(time.Millisecond), state["brokerVersionDesc"]),
		}}
		if found, err := clockOf(state); err == nil && time.Until(found).Abs() >= MaxClockSkew {
			all = append(all, Finding{
				Key: "clock " + master, Level: LevelError,
				Text: fmt.Sprintf("the clock of broker %s differs from the local clock by %v", name, time.Until(found).Round(time.Minute)),
				Hint: health.RocketMQClockSkewed.Hint,
			})
		}
		return append(all, examineSettings(ctx, client, name, addr)...)
	}
}

func examineSettings(ctx context.Context, client *remoting.Client, name, addr string) []Finding {
	conf, err := client.BrokerConfig(ctx, addr)
	if err != nil {
		return nil // The request for its status has just succeeded, and needs the same permission.
	}
	return slices.Concat(examineDurability(name, parseDurability(conf)), examineWaits(name, conf), examineRetention(name, conf))
}

// examineDurability returns a finding if the broker can lose acknowledged messages.
func examineDurability(name string, k brokerDurability) []Finding {
	warn := func(event, hint string) []Finding {
		return []Finding{{
			Key: fmt.Sprintf("durability %s %s", name, k.setting), Level: LevelWarning,
			Text: fmt.Sprintf("broker %s has %s: %s can lose acknowledged messages", name, k.setting, event), Hint: hint,
		}}
	}
	switch {
	case k.setting == dledger5:
		return warn("a crash", dledger5Hint)
	case k.replicated:
	case k.level == durabilityWeak:
		return warn("a crash", "docs/rocketmq/storage.md lists the durability of each setting")
	case k.level == durabilityPageCache:
		return warn("a power loss", "set flushDiskType=SYNC_FLUSH to prevent this")
	}
	return nil
}
