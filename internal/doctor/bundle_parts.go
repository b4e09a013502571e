package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

const (
	// partTimeout is longer than a scrape of a stuck node takes.
	partTimeout  = 10 * time.Second
	maxPartBytes = 32 << 20
	metricsPart  = "metrics.txt"
)

// part is a file of a bundle that comes from the node.
type part struct{ name, path string }

// bundleRounds lists the parts that are requested together. A round fits into the smallest limit on
// connections, and the first one takes the profiles before the second can add stuck requests.
//
// Events are left out, because devices put tokens into user names. So is the dump of goroutines
// with debug=2, which shows the values of arguments.
func bundleRounds() [][]part {
	const profiles = api.DebugPrefix + "pprof/"
	return [][]part{{
		{metricsPart, api.DebugPrefix + "metrics"},
		{"goroutine.txt", profiles + "goroutine?debug=1"},
		{"goroutine.pprof", profiles + "goroutine"},
		{"heap.pprof", profiles + "heap?gc=1"},
		{"cpu.pprof", profiles + "profile?seconds=3"},
		{"mutex.pprof", profiles + "mutex?seconds=3"},
	}, {
		{"overview.json", api.Prefix + "/overview"},
		{"config.json", api.Prefix + "/config"},
		{"history.json", api.Prefix + "/history?span=day"},
		{"storage.json", api.Prefix + "/storage"},
		{"nodes.json", api.Prefix + "/nodes"},
		{"bridges.json", api.Prefix + "/bridges"},
		{"groups.json", api.Prefix + "/groups"},
	}}
}

func (n *localNode) collectParts(ctx context.Context) (all []bundleFile) {
	for _, round := range bundleRounds() {
		files := make([]bundleFile, len(round))
		var requests sync.WaitGroup
		for i, p := range round {
			requests.Go(func() {
				content, err := n.collectPart(ctx, p)
				files[i] = bundleFile{p.name, content, err}
			})
		}
		requests.Wait()
		all = append(all, files...)
	}
	return all
}

func (n *localNode) collectPart(ctx context.Context, p part) ([]byte, error) {
	content, err := download(ctx, &n.socket, "http://localhost"+p.path)
	// A node has no socket until it has started. Another program may hold the port.
	if err != nil && p.name == metricsPart && n.cfg.Metrics.Port != config.Off {
		if text, err := download(ctx, &n.exporter, n.exporterURL("/metrics")); err == nil && isOurMetrics(string(text)) {
			return text, nil
		}
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", node.SocketPath(n.cfg), err)
	case strings.HasSuffix(p.name, ".json"):
		return maskJSON(content)
	}
	return content, nil
}

func download(ctx context.Context, client *http.Client, url string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	status, content, err := exchange(ctx, client, url, "", maxPartBytes+1)
	switch {
	case err != nil:
		return nil, errors.New(lastCause(err))
	case len(content) > maxPartBytes:
		return nil, fmt.Errorf("the response is larger than %d MiB", maxPartBytes>>20)
	case status != http.StatusOK:
		fault := api.Fault{Title: http.StatusText(status)}
		_ = json.Unmarshal(content, &fault) // the status is enough
		return nil, fmt.Errorf("%s (status %d)", fault.Title, status)
	}
	return content, nil
}
