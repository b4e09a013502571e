package memory

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
)

// largeConnection is the size from which a connection is worth naming. It takes 300 filters.
const largeConnection = 256 << 10

// largeConnections lists the connections that can explain a shortage. Their size limits their
// number.
type largeConnections struct {
	mu    sync.Mutex
	sizes map[string]int64 // by client ID
	total int64
}

func (l *largeConnections) resize(client string, from, to int64) {
	var growth int64
	if to >= largeConnection {
		growth += to
	}
	if from >= largeConnection {
		growth -= from
	}
	if growth == 0 {
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sizes == nil {
		l.sizes = map[string]int64{}
	}
	l.total += growth
	l.sizes[client] += growth
	if l.sizes[client] == 0 {
		delete(l.sizes, client)
	}
}

// explain names the largest connections if all of them together hold more than the given bytes.
func (l *largeConnections) explain(least int64) (cause, remedy string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.total <= least {
		return "", ""
	}

	const named = 3
	bySize := func(a, b string) int { return cmp.Or(cmp.Compare(l.sizes[b], l.sizes[a]), cmp.Compare(a, b)) }
	var largest []string
	for client := range l.sizes {
		at, _ := slices.BinarySearchFunc(largest, client, bySize)
		largest = slices.Insert(largest, at, client)
		largest = largest[:min(len(largest), named)]
	}
	for i, client := range largest {
		largest[i] = fmt.Sprintf("%.100q", client)
	}

	cause = fmt.Sprintf("%d MB are held for the subscriptions, topic aliases and unreleased QoS 2 messages of large connections, led by %s",
		l.total/mib, strings.Join(largest, ", "))
	return cause, "disconnect those clients (rocketmqtt clients disconnect ID) and make them need less, or raise memoryLimit"
}
