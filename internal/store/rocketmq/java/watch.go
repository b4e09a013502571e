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
	// Interval between checks for Java proxies and their registered wildcards. It is short because
	// the clients of a Java proxy miss any message published before this node detects the first
	// proxy.
	checkInterval = time.Second
	// How long LMQs are still written after the last Java proxy was seen, for clients that may
	// still move to or from a Java proxy. It equals the default fileReservedTime.
	linger            = 72 * time.Hour
	checkTimeout      = 4 * time.Second // timeout of all requests in one check
	maxWildcards      = 1000            // limit on wildcard filters per first-level topic
	maxWildcardTopics = 1 << 12         // limit on first-level topics that have wildcard filters

	// Consumer group that every Java proxy joins
	// (org.apache.rocketmq.mqtt.ds.notify.NotifyManager).
	proxyGroup = "CID_RMQ_SYS_mqtt_event"
	// Namespace in the name servers' KV config
	// (org.apache.rocketmq.mqtt.ds.meta.MetaPersistManagerSample).
	kvNamespace = "LMQ"
	// Key in kvNamespace that lists the first-level topics. A Java proxy does not start without it.
	kvFirstTopics = "ALL_FIRST_TOPICS"
)

// watchState is the state that is kept between checks for Java proxies. It is used by Open, and
// then only by the goroutine that runs Proxies.watch.
type watchState struct {
	seen     time.Time       // when a Java proxy was last known to be running
	answered map[string]bool // brokers that have responded to findLastProxies
	// Whether the denial of access to the group's members has been logged.
	warnedDenied bool
	// Whether the failure to read the registered wildcards has been logged.
	warnedUnreadable bool
	ignored          int             // number of ignored wildcards in the last check
	checked          map[string]bool // brokers whose version and settings have been checked
	// The checked brokers that warnBrokers has already handled, so that it warns only once.
	warned map[string]bool
}

// watch checks for Java proxies every checkInterval until the store closes.
func (p *Proxies) watch() {
	t := time.NewTicker(checkInterval)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			// Errors are already logged, and the previous state stays in effect.
			_ = p.updateLMQs(p.ctx)
		case <-p.ctx.Done():
			return
		}
	}
}

// updateLMQs determines whether LMQs must be written, and loads the registered wildcard filters if
// so.
func (p *Proxies) updateLMQs(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	p.checkBrokers(ctx)
	var members []string
	if p.opts.Dispatch == Auto {
		members = p.findProxies(ctx)
		if len(members) == 0 {
			p.findLastProxies(ctx)
		}
		if !p.needsLMQs(members) {
			return nil
		}
	}
	table, err := p.client.ListKV(ctx, kvNamespace)
	if err != nil && !errors.Is(err, remoting.ErrNotFound) {
		p.noteReadFailure(err)
		return fmt.Errorf("read the wildcard filters registered for Java proxies: %w", err)
	}
	p.noteReadFailure(nil)
	wild, left := readWildcards(table)
	p.noteIgnored(left)
	p.warnBrokers()
	if p.wildcards.Swap(&wild) == nil {
		p.logDispatchBegins(members)
	}
	return nil
}

// logDispatchBegins logs that LMQs are written from now on, and how to turn that off.
func (p *Proxies) logDispatchBegins(members []string) {
	switch {
	case len(members) > 0:
		p.log.Info("Java proxies share this RocketMQ cluster; writing LMQs for their clients", "proxies", len(members), "one", members[0],
			"hint", "messages are sent individually, which is slower; lmqDispatch=never turns this off")
	case p.opts.Dispatch == Auto:
		p.log.Info("Java proxies ran recently; writing LMQs for their clients", "last", p.watching.seen,
			"until", p.watching.seen.Add(linger),
			"hint", "messages are sent individually, which is slower; set lmqDispatch=never once all of these clients have "+
				"migrated for good")
	}
}

// findLastProxies asks each broker, once, when Java proxies were last running. It uses the store
// time of the last message that their consumer group consumed.
func (p *Proxies) findLastProxies(ctx context.Context) {
	w := &p.watching
	// Rebuild the map, so that brokers that are no longer listed are forgotten.
	answered := map[string]bool{}
	var query []*cluster.Broker
	for _, b := range p.cluster.Masters() {
		answered[b.Name] = w.answered[b.Name]
		if !answered[b.Name] {
			query = append(query, b)
		}
	}
	w.answered = answered
	if len(query) == 0 {
		return
	}
	kv, err := p.client.ListKV(ctx, kvNamespace)
	if err != nil && !errors.Is(err, remoting.ErrNotFound) {
		return // The next check retries.
	}
	_, configured := kv[kvFirstTopics]
	var mu sync.Mutex
	cluster.ForEachParallel(query, func(b *cluster.Broker) {
		var last time.Time
		var err error
		if configured {
			last, err = p.client.LastConsumed(ctx, b.Addr(), proxyGroup)
		}
		mu.Lock()
		defer mu.Unlock()
		// A denial is logged elsewhere, and retrying would not help.
		answered[b.Name] = err == nil || cluster.IsDenied(err)
		if last.After(w.seen) {
			w.seen = last
		}
	})
}

// needsLMQs reports whether Java proxies are running or ran recently. members lists the current
// members of their consumer group.
func (p *Proxies) needsLMQs(members []string) bool {
	w := &p.watching
	if len(members) > 0 {
		w.seen = time.Now()
	}
	if time.Since(w.seen) < linger {
		return true
	}
	if p.wildcards.Swap(nil) != nil {
		p.log.Info("no Java proxy has run recently; no longer writing LMQs", "for", linger,
			"hint", "messages are sent in batches again; lmqDispatch=always keeps writing LMQs")
	}
	return false
}

// findProxies returns the RocketMQ client IDs of the running Java proxies.
func (p *Proxies) findProxies(ctx context.Context) []string {
	var (
		mu     sync.Mutex
		all    []string
		denial error
	)
	cluster.ForEachParallel(p.cluster.Masters(), func(b *cluster.Broker) {
		ids, err := p.client.ConsumerIDs(ctx, b.Addr(), proxyGroup)
		mu.Lock()
		defer mu.Unlock()
		all = append(all, ids...)
		if err != nil && cluster.IsDenied(err) {
			denial = err
		}
	})
	if denial != nil && len(all) == 0 && !p.watching.warnedDenied {
		p.watching.warnedDenied = true
		p.log.Warn("not allowed to check whether Java proxies share this RocketMQ cluster", "group", proxyGroup, "err", denial,
			"hint", "set lmqDispatch to always or never, or allow the account to read the group")
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// checkBrokers determines which brokers have LMQs enabled and which may lose LMQ entries. Each
// broker is checked once, and again whenever it re-registers.
func (p *Proxies) checkBrokers(ctx context.Context) {
	// Rebuild the map, so that brokers that are no longer listed are forgotten.
	checked := map[string]bool{}
	for _, b := range p.cluster.Masters() {
		checked[b.Name] = p.watching.checked[b.Name] || p.checkBroker(ctx, b)
	}
	p.watching.checked = checked
}

// checkBroker checks the LMQ support of one broker. It returns false if the broker does not
// respond, in which case the next check retries.
func (p *Proxies) checkBroker(ctx context.Context, b *cluster.Broker) bool {
	version, err := p.client.BrokerVersion(ctx, b.Addr(), p.registry.Topic())
	if err != nil {
		return false
	}
	p.stateOf(b).keepsEntries.Store(keepsAllEntries(version))
	p.stateOf(b).reportsMissingOffset.Store(version != "" && !strings.HasPrefix(version, "V4_"))
	// With access control, this request needs permissions that the node may not have.
	conf, err := p.client.BrokerConfig(ctx, b.Addr())
	p.stateOf(b).lmqDisabled.Store(err == nil && (conf["enableLmq"] != "true" || conf["enableMultiDispatch"] != "true"))
	return true
}

// warnBrokers logs which brokers lose LMQ entries and which have LMQs disabled. It is called while
// LMQs are being written.
func (p *Proxies) warnBrokers() {
	warned := map[string]bool{}
	for _, b := range p.cluster.Masters() {
		warned[b.Name] = p.watching.checked[b.Name]
		if !warned[b.Name] || p.watching.warned[b.Name] {
			continue
		}
		if !p.stateOf(b).keepsEntries.Load() {
			p.log.Warn("broker may lose LMQ entries; using only one queue per topic on it", "broker", b.Name,
				"hint", "RocketMQ 5.0 and 5.1 lose entries when several queues of a topic are written concurrently, "+
					"so upgrade the broker; a broker that does not report its version is assumed to be affected")
		}
		if p.stateOf(b).lmqDisabled.Load() {
			p.log.Warn("broker has LMQs disabled; Java proxy clients get no messages from this node", "broker", b.Name,
				"hint", "set enableLmq=true and enableMultiDispatch=true in its broker.conf")
		}
	}
	p.watching.warned = warned
}

// noteReadFailure logs, once per outage, that the registered wildcards cannot be read.
func (p *Proxies) noteReadFailure(err error) {
	w := &p.watching
	if err != nil && !w.warnedUnreadable && p.ctx.Err() == nil {
		p.log.Warn("failed to read the filters registered for Java proxies", "err", err, "hint", "the last known filters are used")
	}
	w.warnedUnreadable = err != nil
}

// noteIgnored logs that registered filters are being ignored, whenever their number increases.
func (p *Proxies) noteIgnored(left int) {
	w := &p.watching
	if left > w.ignored {
		p.log.Warn("ignoring some filters registered for Java proxies", "filters", left,
			"hint", "see the namespace LMQ in the name servers' KV config: the filters are not valid wildcard filters, "+
				"cannot be used as LMQ names, or are too many")
	}
	w.ignored = left
}

// readWildcards parses the Java proxies' KV config, which maps each first-level topic to a
// comma-separated list of filters. It also returns the number of unusable filters. Filters without
// a wildcard are skipped silently, because every topic has its own LMQ anyway.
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
		case len(wild) == maxWildcardTopics:
			left += len(list)
		default:
			wild[first] = list
		}
	}
	return wild, left
}

// readFilters parses the filter list of one first-level topic.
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
