package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// Finding is a result of Examine, for people.
type Finding struct {
	Level Level
	Text  string
	Hint  string // what to change; "": nothing
}

// Level says how bad a finding is.
type Level int

// Levels.
const (
	Fine Level = iota
	Doubtful
	Broken
)

// Examine asks a name server for the brokers, and each broker at its registered address. It changes nothing.
func Examine(ctx context.Context, client *remoting.Client, namesrv string) []Finding {
	began := time.Now()
	info, err := client.ClusterInfo(ctx)
	if err != nil {
		hint := adviceOn(err)
		if hint == "" {
			hint = noNamesrv.about().hint
		}
		return []Finding{{Broken, fmt.Sprintf("name server %s does not answer: %v", namesrv, err), hint}}
	}
	all := []Finding{{Text: fmt.Sprintf("name server %s: %v, %d brokers", namesrv, time.Since(began).Round(time.Millisecond), len(info.Brokers))}}
	if len(info.Brokers) == 0 {
		return append(all, Finding{Broken, noBroker.about().text, noBroker.about().hint})
	}
	var mu sync.Mutex
	found := map[string][]Finding{}
	names := slices.Sorted(maps.Keys(info.Brokers))
	SideBySide(names, func(name string) {
		f := examineBroker(ctx, client, name, info.Brokers[name].Addrs[0])
		mu.Lock()
		defer mu.Unlock()
		found[name] = f
	})
	for _, name := range names {
		all = append(all, found[name]...)
	}
	return all
}

// examineBroker looks at a broker's master.
func examineBroker(ctx context.Context, client *remoting.Client, name, addr string) []Finding {
	if addr == "" {
		return []Finding{{Broken, "broker " + name + " has no master: it takes no messages", "start its master, or have a slave take its place"}}
	}
	began := time.Now()
	state, err := client.BrokerRuntime(ctx, addr)
	switch took := time.Since(began); {
	case err != nil && IsUnreachable(err):
		return []Finding{{Broken, fmt.Sprintf("broker %s says it is at %s, which does not answer: %v", name, addr, err), brokerAway.about().hint}}
	case err != nil:
		return []Finding{{Doubtful, fmt.Sprintf("broker %s at %s does not say how it is: %v", name, addr, err), "it answers, but the account lacks a right; see docs/rocketmq.md"}}
	default:
		all := []Finding{{Text: fmt.Sprintf("broker %s at %s: %v, RocketMQ %s", name, addr, took.Round(time.Millisecond), state["brokerVersionDesc"])}}
		if there, err := clockOf(state); err == nil && time.Until(there).Abs() >= clockMost {
			all = append(all, Finding{Broken, fmt.Sprintf("the clock of broker %s is %v away from the one here", name, time.Until(there).Round(time.Minute)), clockAway.about().hint})
		}
		return append(all, examineSettings(ctx, client, name, addr)...)
	}
}

func examineSettings(ctx context.Context, client *remoting.Client, name, addr string) []Finding {
	conf, err := client.BrokerConfig(ctx, addr)
	if err != nil {
		return nil // with access control only administrators may ask
	}
	return examineKeeping(name, keepingOf(conf))
}

// examineKeeping returns the ways in which a broker can lose acknowledged messages.
func examineKeeping(name string, k keeping) []Finding {
	switch {
	case k.setting == dledger5:
		return []Finding{{Doubtful, fmt.Sprintf("broker %s has %s: a crash can take acknowledged messages", name, k.setting), dledger5Hint}}
	case k.copied:
	case k.level == keepsLoosely:
		return []Finding{{Doubtful, fmt.Sprintf("broker %s has %s: a crash can take acknowledged messages", name, k.setting), "docs/rocketmq.md says what each setting keeps"}}
	case k.level == keepsInCache:
		return []Finding{{Doubtful, fmt.Sprintf("broker %s has %s: a power loss can take acknowledged messages", name, k.setting), "flushDiskType=SYNC_FLUSH keeps them"}}
	}
	return nil
}
