package admin

import (
	"context"
	"encoding/json"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

// The limits on the JSON of a list in a request and in an answer. They leave room for the other
// fields within the limits of package peers.
const (
	maxAskedListBytes    = 128 << 10
	maxAnsweredListBytes = 768 << 10
)

// countFitting returns how many of the first items fit into the answer to a request. There is no
// limit unless the request comes from another node.
func countFitting[T any](ctx context.Context, items []T) int {
	if operator.CallerOf(ctx).Via == "" {
		return len(items)
	}
	return len(firstThatFit(items, maxAnsweredListBytes))
}

// firstThatFit returns the first item, and the following ones up to a size of their JSON.
func firstThatFit[T any](items []T, bytes int) []T {
	for i := range items {
		bytes -= jsonSize(&items[i]) + len(",")
		if bytes < 0 && i > 0 {
			return items[:i]
		}
	}
	return items
}

func jsonSize(v any) int {
	text, _ := json.Marshal(v) // Sending the value reports the error.
	return len(text)
}
