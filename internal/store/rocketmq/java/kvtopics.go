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
)

// kvTopics tails the first-level topics that the name servers list, separated by commas, under the
// KV config key kvFirstTopics. It treats them like static topics for as long as they are listed. It
// is not safe for concurrent use.
type kvTopics struct {
	p       *Proxies
	watched map[string]bool
	ignored string // the ignored names, as last logged
	down    bool   // whether the failure to read the list has been logged
}

func newKVTopics(p *Proxies) *kvTopics { return &kvTopics{p: p, watched: map[string]bool{}} }

// watchListed starts tailing the listed topics, and waits for a limited time until the initial list
// has been applied. This must happen before sessions reconnect, because p2p messages for their
// clients are stored in these topics.
func (p *Proxies) watchListed(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, cluster.LookupTimeout)
	defer cancel()
	applied := make(chan struct{})
	p.cluster.Tasks.Go(func() {
		l := newKVTopics(p)
		l.refresh()
		close(applied)
		l.run()
	})
	select {
	case <-applied:
	case <-ctx.Done():
	}
}

// run reads the list every RouteInterval until the store closes.
func (l *kvTopics) run() {
	for l.p.ctx.Err() == nil {
		l.refresh()
		syncutil.Sleep(l.p.ctx, l.p.opts.RouteInterval)
	}
}

// refresh reads the list and updates the watches to match. If the list cannot be read, the previous
// one stays in effect.
func (l *kvTopics) refresh() {
	ctx, cancel := context.WithTimeout(l.p.ctx, cluster.LookupTimeout)
	defer cancel()
	value, err := l.p.client.KV(ctx, kvNamespace, kvFirstTopics)
	if err != nil && !errors.Is(err, remoting.ErrNotFound) {
		if !l.down && l.p.ctx.Err() == nil {
			l.p.log.Warn("failed to read the list of first-level topics; keeping the previous list", "err", err)
		}
		l.down = true
		return
	}
	l.down = false
	names := l.readNames(value)
	for f := range l.watched {
		if !names[f] {
			l.p.opts.Unwatch(f)
			delete(l.watched, f)
		}
	}
	for f := range names {
		if !l.watched[f] {
			l.watch(f)
		}
	}
	l.p.registry.SetListed(slices.Collect(maps.Keys(l.watched)))
}

// readNames returns the usable names in a list, and logs the unusable ones once.
func (l *kvTopics) readNames(value string) map[string]bool {
	names := map[string]bool{}
	var unusable []string
	for f := range strings.SplitSeq(value, ",") {
		f = strings.TrimSpace(f)
		reserved, known := l.p.cluster.IsReserved(f)
		switch {
		case f == "" || names[f]:
		case !l.p.registry.LegalTopic(f) || reserved || !known || !l.p.opts.Listed(f), len(names) == l.p.opts.MaxFirstTopics:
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
				"hint", "they are not valid client topic names, or they exceed maxFirstTopics")
		}
	}
	return names
}

// watch starts tailing a topic. From then on, filters that begin with a wildcard cover it too.
func (l *kvTopics) watch(f string) {
	l.p.registry.AddFirstLevel(f)
	if _, err := l.p.opts.Watch(f); err != nil {
		l.p.log.Warn("failed to consume a first-level topic listed by the name servers; retrying", "topic", f, "err", err)
		return
	}
	l.watched[f] = true
}
