package java

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// traces is what Java proxies have left on a RocketMQ.
type traces struct {
	proxies  map[string]bool // that run
	sessions map[string]bool // groups of their clients
	last     time.Time       // when they last consumed an event; zero: not known
	notes    []string        // about brokers
}

// Survey says, in a line each, what a switch from the Java proxies of this RocketMQ meets now. It changes nothing.
func Survey(ctx context.Context, client *remoting.Client) ([]string, error) {
	info, err := client.ClusterInfo(ctx)
	if err != nil {
		return nil, fmt.Errorf("the list of RocketMQ's brokers: %w", err)
	}
	u := traces{proxies: map[string]bool{}, sessions: map[string]bool{}}
	for _, name := range slices.Sorted(maps.Keys(info.Brokers)) {
		if addr := info.Brokers[name].Addrs[0]; addr != "" {
			u.askBroker(ctx, client, name, addr)
		}
	}
	return u.lines(), nil
}

// askBroker adds what one broker tells.
func (u *traces) askBroker(ctx context.Context, client *remoting.Client, name, addr string) {
	note := func(format string, args ...any) {
		u.notes = append(u.notes, fmt.Sprintf("broker %s "+format, append([]any{name}, args...)...))
	}
	proxies, err := client.ConsumerIDs(ctx, addr, proxyGroup)
	if err != nil {
		note("does not say which Java proxies run: %v", err)
	}
	for _, id := range proxies {
		u.proxies[id] = true
	}
	if last, err := client.LastConsumed(ctx, addr, proxyGroup); err == nil && last.After(u.last) {
		u.last = last
	}
	clients, err := client.GroupsWithOffsets(ctx, addr, codec.LightQueuePrefix)
	if err != nil {
		note("does not say which sessions wait there: %v", err)
	}
	for _, group := range clients {
		u.sessions[group] = true
	}
	if runtime, err := client.BrokerRuntime(ctx, addr); err == nil && !keepsAllEntries(runtime["brokerVersionDesc"]) {
		note("(%s) loses entries of light queues, so clients of Java proxies miss messages there; RocketMQ 5.2 and newer do not", runtime["brokerVersionDesc"])
	}
	if conf, err := client.BrokerConfig(ctx, addr); err == nil && (conf["enableLmq"] != "true" || conf["enableMultiDispatch"] != "true") {
		note("has no light queues: sessions of Java proxies do not go on here, nor those of here there")
	}
}

func (u *traces) lines() (lines []string) {
	switch {
	case len(u.proxies) > 0:
		lines = append(lines, "Java proxies run ("+strings.Join(slices.Sorted(maps.Keys(u.proxies)), ", ")+
			"): stop them before the switch, with kill, and wait until they are gone")
	case u.last.IsZero():
		lines = append(lines, "no Java proxy runs, and none was here lately")
	default:
		lines = append(lines, fmt.Sprintf("no Java proxy runs; the last one was here at %s, and light queues are written for its clients until %s (lmqDispatch)",
			u.last.Format(time.RFC3339), u.last.Add(linger).Format(time.RFC3339)))
	}
	if n := len(u.sessions); n > 0 {
		lines = append(lines, fmt.Sprintf("clients with places in light queues: %d; those that come with clean=0 go on here where they stood there", n))
	}
	return append(lines, u.notes...)
}
