package java

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

const (
	lookInterval = time.Second     // between looks at the group of Java proxies, and at the registered wildcards: what is published before the first one is noticed, its clients miss
	linger       = 72 * time.Hour  // that light queues are written after Java proxies were last here: as long as brokers keep messages (fileReservedTime), for clients that come, or go back
	lookPatience = 4 * time.Second // for the answers of one look
	maxWildcards = 1000            // of one first level
	maxWildFirst = 1 << 12         // first levels that have some

	proxyGroup    = "CID_RMQ_SYS_mqtt_event" // of which each Java proxy is a member (org.apache.rocketmq.mqtt.ds.notify.NotifyManager)
	kvNamespace   = "LMQ"                    // of the name servers' KV config (org.apache.rocketmq.mqtt.ds.meta.MetaPersistManagerSample)
	kvFirstTopics = "ALL_FIRST_TOPICS"       // a key there, without which no Java proxy starts
)

// watchState is what is remembered from one look to the next. Open uses it, and then the goroutine of watch.
type watchState struct {
	seen     time.Time       // when Java proxies were last here, as far as is known
	answered map[string]bool // brokers that have answered findLastProxies
	blind    bool            // brokers do not tell the members of a group, and it was logged
	unread   bool            // the registered wildcards cannot be read, and it was logged
	leftOut  int             // wildcards that were left out, as it was logged
	checked  map[string]bool // brokers whose version and settings were looked at
	warned   map[string]bool // those of them that something was said of, if there was something to say
}

// watch looks every lookInterval, until the store closes.
func (p *Proxies) watch() {
	t := time.NewTicker(lookInterval)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			_ = p.updateLightQueues(p.ctx) // logged; what was known is used
		case <-p.ctx.Done():
			return
		}
	}
}

// updateLightQueues finds out whether light queues are to be written, and to which.
func (p *Proxies) updateLightQueues(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, lookPatience)
	defer cancel()
	p.checkBrokers(ctx)
	var members []string
	if p.opts.Dispatch == Auto {
		if members = p.findProxies(ctx); len(members) == 0 {
			p.findLastProxies(ctx)
		}
		if !p.needsLightQueues(members) {
			return nil
		}
	}
	table, err := p.client.ListKV(ctx, kvNamespace)
	if err != nil && !errors.Is(err, remoting.ErrNotFound) {
		p.noteUnread(err)
		return fmt.Errorf("wildcards that are registered for Java proxies: %w", err)
	}
	p.noteUnread(nil)
	wild, left := readWildcards(table)
	p.noteLeftOut(left)
	p.warnBrokers()
	if p.wildcards.Swap(&wild) == nil {
		p.logDispatchBegins(members)
	}
	return nil
}

// logDispatchBegins logs that light queues are written from now on, and what ends that.
func (p *Proxies) logDispatchBegins(members []string) {
	switch {
	case len(members) > 0:
		p.log.Info("Java proxies share this RocketMQ: light queues are written for their clients", "proxies", len(members), "one", members[0],
			"hint", "messages are sent one by one, which is slower; lmqDispatch=never does without")
	case p.opts.Dispatch == Auto:
		p.log.Info("Java proxies were here lately: light queues are written for their clients", "last", p.watching.seen, "until", p.watching.seen.Add(linger),
			"hint", "messages are sent one by one, which is slower; lmqDispatch=never ends it, once all of these clients have come and will not go back")
	}
}

// findLastProxies asks each broker once when Java proxies were last here: that is when the last message was stored that their group has consumed.
func (p *Proxies) findLastProxies(ctx context.Context) {
	w := &p.watching
	answered := map[string]bool{} // those that are not listed now are forgotten
	var ask []*cluster.Broker
	for _, b := range p.cluster.Masters() {
		if answered[b.Name] = w.answered[b.Name]; !answered[b.Name] {
			ask = append(ask, b)
		}
	}
	w.answered = answered
	if len(ask) == 0 {
		return
	}
	kv, err := p.client.ListKV(ctx, kvNamespace)
	if err != nil && !errors.Is(err, remoting.ErrNotFound) {
		return // the next look does it
	}
	_, ever := kv[kvFirstTopics]
	var mu sync.Mutex
	cluster.SideBySide(ask, func(b *cluster.Broker) {
		var last time.Time
		var err error
		if ever {
			last, err = p.client.LastConsumed(ctx, b.Addr(), proxyGroup)
		}
		mu.Lock()
		defer mu.Unlock()
		answered[b.Name] = err == nil || cluster.IsDenied(err) // that stands in the log
		if last.After(w.seen) {
			w.seen = last
		}
	})
}

// needsLightQueues reports whether Java proxies run, as members says, or did lately.
func (p *Proxies) needsLightQueues(members []string) bool {
	w := &p.watching
	if len(members) > 0 {
		w.seen = time.Now()
	}
	if time.Since(w.seen) < linger {
		return true
	}
	if p.wildcards.Swap(nil) != nil {
		p.log.Info("no Java proxy has shared this RocketMQ lately: light queues are not written", "for", linger,
			"hint", "messages are sent in batches again; lmqDispatch=always goes on with light queues")
	}
	return false
}

// findProxies returns the client ids of the Java proxies that run.
func (p *Proxies) findProxies(ctx context.Context) []string {
	var (
		mu     sync.Mutex
		all    []string
		denial error
	)
	cluster.SideBySide(p.cluster.Masters(), func(b *cluster.Broker) {
		ids, err := p.client.ConsumerIDs(ctx, b.Addr(), proxyGroup)
		mu.Lock()
		defer mu.Unlock()
		all = append(all, ids...)
		if err != nil && cluster.IsDenied(err) {
			denial = err
		}
	})
	if denial != nil && len(all) == 0 && !p.watching.blind {
		p.watching.blind = true
		p.log.Warn("brokers do not tell whether Java proxies share this RocketMQ", "group", proxyGroup, "err", denial,
			"hint", "set lmqDispatch to always or never, or give the account the right to read the group")
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// checkBrokers learns which brokers have light queues, and keep their entries: once, and again when a broker comes back.
func (p *Proxies) checkBrokers(ctx context.Context) {
	checked := map[string]bool{} // those that are not listed now are forgotten
	for _, b := range p.cluster.Masters() {
		checked[b.Name] = p.watching.checked[b.Name] || p.checkBroker(ctx, b)
	}
	p.watching.checked = checked
}

// checkBroker learns that of one broker. It returns false when the broker does not answer; then the next look does it.
func (p *Proxies) checkBroker(ctx context.Context, b *cluster.Broker) bool {
	version, err := p.client.BrokerVersion(ctx, b.Addr(), proxyGroup)
	if err != nil {
		return false
	}
	p.stateOf(b).keepsEntries.Store(keepsAllEntries(version))
	p.stateOf(b).tellsNone.Store(version != "" && !strings.HasPrefix(version, "V4_"))
	conf, err := p.client.BrokerConfig(ctx, b.Addr()) // with access control it takes rights that this process need not have
	p.stateOf(b).none.Store(err == nil && (conf["enableLmq"] != "true" || conf["enableMultiDispatch"] != "true"))
	return true
}

// warnBrokers logs, when light queues are written, which brokers lose entries and which write none.
func (p *Proxies) warnBrokers() {
	warned := map[string]bool{}
	for _, b := range p.cluster.Masters() {
		if warned[b.Name] = p.watching.checked[b.Name]; !warned[b.Name] || p.watching.warned[b.Name] {
			continue
		}
		if !p.stateOf(b).keepsEntries.Load() {
			p.log.Warn("a broker loses entries of light queues: one queue of each topic on it is used", "broker", b.Name,
				"hint", "RocketMQ 5.0 and 5.1 do when several queues of a topic are written to at once: update it. A broker that does not tell its version is taken for one of these")
		}
		if p.stateOf(b).none.Load() {
			p.log.Warn("a broker has no light queues: clients of Java proxies get nothing from here", "broker", b.Name,
				"hint", "set enableLmq=true and enableMultiDispatch=true in its broker.conf")
		}
	}
	p.watching.warned = warned
}

// noteUnread logs that the wildcards cannot be read, once for each outage.
func (p *Proxies) noteUnread(err error) {
	w := &p.watching
	if err != nil && !w.unread && p.ctx.Err() == nil {
		p.log.Warn("the filters that are registered for Java proxies cannot be read", "err", err, "hint", "those known before are used")
	}
	w.unread = err != nil
}

// noteLeftOut logs that registered filters are left out, when there are more of them than before.
func (p *Proxies) noteLeftOut(left int) {
	w := &p.watching
	if left > w.leftOut {
		p.log.Warn("some filters that are registered for Java proxies are left out", "filters", left,
			"hint", "see namespace LMQ in the name servers' KV config: they are no filters with a wildcard, cannot be the name of a light queue, or are too many")
	}
	w.leftOut = left
}

// readWildcards reads the KV config of Java proxies: first level -> filters, separated by commas. left is how many were left out. A filter without a
// wildcard is the topic's own queue, which it has anyway.
func readWildcards(table map[string]string) (wild map[string][]codec.Wildcard, left int) {
	wild = map[string][]codec.Wildcard{}
	for first, filters := range table {
		if first == kvFirstTopics || first == "LMQ_CONNECT_NODES" {
			continue
		}
		list, out := readFilters(filters)
		left += out
		switch {
		case len(list) == 0:
		case len(wild) == maxWildFirst:
			left += len(list)
		default:
			wild[first] = list
		}
	}
	return wild, left
}

// readFilters reads the filters of one first level.
func readFilters(filters string) (list []codec.Wildcard, left int) {
	seen := map[string]bool{}
	for f := range strings.SplitSeq(filters, ",") {
		w, ok := codec.ParseWildcard(f)
		switch {
		case !ok && strings.ContainsAny(f, "+#"), ok && len(list) == maxWildcards:
			left++
		case ok && !seen[w.Queue]:
			seen[w.Queue] = true
			list = append(list, w)
		}
	}
	return list, left
}
