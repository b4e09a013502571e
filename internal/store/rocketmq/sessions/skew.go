package sessions

import "time"

// proxySkew is how much later than another proxy a proxy can find a broker that has returned or
// has a new master. Each proxy caches routes for 20 s, and then for another 20 s the topic types
// and accounts that it could not look up without a route.
const proxySkew = 40 * time.Second

// skew returns proxySkew, or 0 without a proxy.
func (k *Keeper) skew() time.Duration {
	if k.cluster.Client.IsProxied() {
		return proxySkew
	}
	return 0
}

// allowForProxySkew keeps this node from fencing a node whose proxy is merely late.
func (l *sessionLog) allowForProxySkew() {
	skew := l.k.skew()
	if skew == 0 {
		return
	}
	for n, q := range l.queues {
		if q.Reader.IsFailing() || q.Writer.Outage() != nil {
			l.NoteOutage(n, skew)
		}
	}
}
