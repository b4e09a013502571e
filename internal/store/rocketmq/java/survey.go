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

// evidence holds the signs of Java proxies that were found on a RocketMQ cluster.
type evidence struct {
	proxies  map[string]bool // IDs of the running Java proxies
	sessions map[string]bool // consumer groups of their clients
	last     time.Time       // when a Java proxy last consumed an event; zero if unknown
	notes    []string        // remarks about individual brokers
}

// Survey reports what would affect a migration away from the Java proxies on this RocketMQ cluster,
// one finding per line. It changes nothing.
func Survey(ctx context.Context, client *remoting.Client) ([]string, error) {
	info, err := client.ClusterInfo(ctx)
	if err != nil {
		return nil, fmt.Errorf("fetch the RocketMQ broker list: %w", err)
	}
	u := evidence{proxies: map[string]bool{}, sessions: map[string]bool{}}
	for _, name := range slices.Sorted(maps.Keys(info.Brokers)) {
		if addr := info.Brokers[name].Addrs[0]; addr != "" {
			u.surveyBroker(ctx, client, name, addr)
		}
	}
	return u.lines(), nil
}

// surveyBroker adds the evidence from one broker.
func (u *evidence) surveyBroker(ctx context.Context, client *remoting.Client, name, addr string) {
	note := func(format string, args ...any) {
		u.notes = append(u.notes, fmt.Sprintf("broker %s "+format, append([]any{name}, args...)...))
	}
	proxies, err := client.ConsumerIDs(ctx, addr, proxyGroup)
	if err != nil {
		note("did not report which Java proxies are running: %v", err)
	}
	for _, id := range proxies {
		u.proxies[id] = true
	}
	if last, err := client.LastConsumed(ctx, addr, proxyGroup); err == nil && last.After(u.last) {
		u.last = last
	}
	clients, err := client.GroupsWithOffsets(ctx, addr, codec.LMQPrefix)
	if err != nil {
		note("did not report which sessions it stores: %v", err)
	}
	for _, group := range clients {
		u.sessions[group] = true
	}
	if runtime, err := client.BrokerRuntime(ctx, addr); err == nil && !keepsAllEntries(runtime["brokerVersionDesc"]) {
		note("(%s) loses LMQ entries, so Java proxy clients miss messages on it; RocketMQ 5.2 and newer fix this",
			runtime["brokerVersionDesc"])
	}
	if conf, err := client.BrokerConfig(ctx, addr); err == nil && (conf["enableLmq"] != "true" || conf["enableMultiDispatch"] != "true") {
		note("has LMQs disabled, so sessions cannot move between Java proxies and rocketmqtt")
	}
}

func (u *evidence) lines() (lines []string) {
	switch {
	case len(u.proxies) > 0:
		lines = append(lines, "Java proxies are running ("+strings.Join(slices.Sorted(maps.Keys(u.proxies)), ", ")+
			"): stop them with kill before the switch, and wait until they have exited")
	case u.last.IsZero():
		lines = append(lines, "no Java proxy is running, and none has run recently")
	default:
		lines = append(lines, fmt.Sprintf(
			"no Java proxy is running; the last one was active at %s, and LMQs are written for its clients until %s (lmqDispatch)",
			u.last.Format(time.RFC3339), u.last.Add(linger).Format(time.RFC3339)))
	}
	if n := len(u.sessions); n > 0 {
		lines = append(lines, fmt.Sprintf("clients with LMQ offsets: %d; those that connect with clean=0 resume where they left off", n))
	}
	return append(lines, u.notes...)
}
