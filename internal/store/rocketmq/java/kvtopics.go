package java

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// kvTopics follows the first topics that the name servers list (kvFirstTopics, separated by commas), as if they were static ones, while they are listed. It is for one goroutine.
type kvTopics struct {
	p        *Proxies
	followed map[string]bool
	leftOut  string // names that were left out, as it was logged
	down     bool   // it was logged that the list is not to be had
}

func newKVTopics(p *Proxies) *kvTopics { return &kvTopics{p: p, followed: map[string]bool{}} }

// followListed begins to follow the listed topics, and waits until the first list is followed, for a while. That comes before sessions come back, since messages that are
// addressed to their clients are in these topics.
func (p *Proxies) followListed(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, cluster.LookTimeout)
	defer cancel()
	followed := make(chan struct{})
	p.cluster.Tasks.Go(func() {
		l := newKVTopics(p)
		l.refresh()
		close(followed)
		l.keepFollowing()
	})
	select {
	case <-followed:
	case <-ctx.Done():
	}
}

// keepFollowing reads the list every RouteInterval, until the store closes.
func (l *kvTopics) keepFollowing() {
	for l.p.ctx.Err() == nil {
		l.refresh()
		cluster.Pause(l.p.ctx, l.p.opts.RouteInterval)
	}
}

// refresh follows the list as it is now. While the list cannot be read, the last one holds.
func (l *kvTopics) refresh() {
	ctx, cancel := context.WithTimeout(l.p.ctx, cluster.LookTimeout)
	defer cancel()
	value, err := l.p.client.KV(ctx, kvNamespace, kvFirstTopics)
	if err != nil && !errors.Is(err, remoting.ErrNotFound) {
		if !l.down && l.p.ctx.Err() == nil {
			l.p.log.Warn("the list of first topics was not read; what was read of it before holds", "err", err)
		}
		l.down = true
		return
	}
	l.down = false
	names := l.readNames(value)
	for f := range l.followed {
		if !names[f] {
			l.p.opts.Unwatch(f)
			delete(l.followed, f)
		}
	}
	for f := range names {
		if !l.followed[f] {
			l.follow(f)
		}
	}
	l.p.registry.SetListed(slices.Collect(maps.Keys(l.followed)))
}

// readNames returns the usable names of a list. It logs the others, once.
func (l *kvTopics) readNames(value string) map[string]bool {
	names := map[string]bool{}
	var unusable []string
	for f := range strings.SplitSeq(value, ",") {
		f = strings.TrimSpace(f)
		reserved, known := l.p.cluster.IsReserved(f)
		switch {
		case f == "" || names[f]:
		case !codec.LegalTopic(f) || reserved || !known || !l.p.opts.Listed(f), len(names) == l.p.opts.MaxFirstTopics:
			unusable = append(unusable, f)
		default:
			names[f] = true
		}
	}
	if all := strings.Join(unusable, ","); all != l.leftOut {
		if l.leftOut = all; all != "" {
			l.p.log.Warn("some first topics that the name servers list are left out", "key", kvNamespace+"/"+kvFirstTopics, "topics", all[:min(len(all), 1000)],
				"hint", "they are no names of topics for clients, or too many (maxFirstTopics)")
		}
	}
	return names
}

// follow begins to follow a topic. Filters whose first level is a wildcard cover it from then on.
func (l *kvTopics) follow(f string) {
	l.p.registry.AddFirstLevel(f)
	if _, err := l.p.opts.Watch(f); err != nil {
		l.p.log.Warn("a first topic that the name servers list is not followed; it is tried again", "topic", f, "err", err)
		return
	}
	l.followed[f] = true
}
