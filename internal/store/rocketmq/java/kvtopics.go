package java

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// kvTopics reads the first-level topics that the name servers list, separated by commas, under the
// KV config key kvFirstTopics. They belong to MQTT for as long as they are listed, and with
// Settings.ConsumeListed they are tailed like static topics. It is not safe for concurrent use.
type kvTopics struct {
	p       *Proxies
	names   map[string]bool
	watched map[string]bool
	ignored string // the ignored names, as last logged
	down    bool   // whether the failure to read the list has been logged
}

// watchListed keeps reading the list, and waits for a limited time until the topics of the initial
// list are being tailed. This must happen before sessions reconnect, because p2p messages for their
// clients are stored in these topics.
func (l *kvTopics) watchListed(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, cluster.LookupTimeout)
	defer cancel()
	applied := make(chan struct{})
	l.p.cluster.Tasks.Go(func() {
		l.updateWatches()
		close(applied)
		for syncutil.Sleep(l.p.ctx, l.p.opts.RouteInterval) {
			l.refresh()
		}
	})
	select {
	case <-applied:
	case <-ctx.Done():
	}
}

// refresh reads the list and updates the watches to match. If the list cannot be read, the previous
// one stays in effect.
func (l *kvTopics) refresh() {
	err := l.read(l.p.ctx)
	if err != nil && !l.down && l.p.ctx.Err() == nil {
		l.p.log.Warn("failed to read the list of first-level topics; keeping the previous list", "err", err)
	}
	l.down = err != nil
	l.updateWatches()
}

// read passes the current list to the registry.
func (l *kvTopics) read(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, cluster.LookupTimeout)
	defer cancel()
	value, err := l.p.client.KV(ctx, kvNamespace, kvFirstTopics)
	if err != nil && !errors.Is(err, remoting.ErrNotFound) {
		return err
	}
	l.names = l.readNames(value)
	l.p.registry.SetListed(slices.Sorted(maps.Keys(l.names)))
	return nil
}

func (l *kvTopics) updateWatches() {
	if !l.p.opts.ConsumeListed {
		return
	}
	for f := range l.watched {
		if !l.names[f] {
			l.p.opts.Unwatch(f)
			delete(l.watched, f)
		}
	}
	for f := range l.names {
		if !l.watched[f] {
			l.watch(f)
		}
	}
	l.p.registry.SetConsumed(slices.Collect(maps.Keys(l.watched)))
}

// ListsFirstTopics reports whether the name servers list any first-level topic.
func ListsFirstTopics(ctx context.Context, client *remoting.Client) bool {
	if !hasKV(client) {
		return false
	}
	value, _ := client.KV(ctx, kvNamespace, kvFirstTopics)
	return strings.Trim(value, ", ") != ""
}

// hasKV reports whether the KV configuration of Java proxies applies. They know no namespace.
func hasKV(client *remoting.Client) bool { return !client.IsProxied() && client.Namespace() == "" }

// maxListedTopics bounds the work that a damaged list can cause. Each topic is consumed.
const maxListedTopics = 4096

// readNames returns the usable names in a list, and logs the unusable ones once.
func (l *kvTopics) readNames(value string) map[string]bool {
	names := map[string]bool{}
	var unusable []string
	for f := range strings.SplitSeq(value, ",") {
		f = strings.TrimSpace(f)
		reserved, known := l.p.cluster.IsReserved(f)
		switch {
		case f == "" || names[f]:
		case !codec.MayBeTopic(f) || reserved || !known, len(names) == maxListedTopics:
			unusable = append(unusable, f)
		default:
			names[f] = true
		}
	}
	if all := strings.Join(unusable, ","); all != l.ignored {
		l.ignored = all
		if all != "" {
			l.p.log.Warn("ignoring some first-level topics listed by the name servers", "key", kvNamespace+"/"+kvFirstTopics,
				"topics", all[:min(len(all), 1000)],
				"hint", "they are not valid client topic names, or there are too many")
		}
	}
	return names
}

// watch starts tailing a topic.
func (l *kvTopics) watch(f string) {
	if _, err := l.p.opts.Watch(f); err != nil {
		l.p.log.Warn("failed to consume a first-level topic listed by the name servers; retrying", "topic", f, "err", err)
		return
	}
	l.watched[f] = true
}
