package remoting

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// ErrNoTopicList means that the list of all topics is not available, because the client uses a
// proxy, or because the name servers have enableAllTopicList=false.
var ErrNoTopicList = errors.New("the name servers do not list all topics")

// TopicNames returns the topics of the client's namespace that have a route (class TopicList).
func (c *Client) TopicNames(ctx context.Context) (map[string]bool, error) {
	if c.IsProxied() {
		return nil, ErrNoTopicList
	}
	r, err := c.invokeNamesrv(ctx, func(cmd *command) { cmd.code = codeTopicNames })
	if refused, ok := errors.AsType[*ResponseError](err); ok && (isDefinitive(refused) || refused.Remark == "disable") {
		return nil, fmt.Errorf("%w: %w", ErrNoTopicList, err)
	}
	if err != nil {
		return nil, fmt.Errorf("list of topics: %w", err)
	}

	var j struct {
		Names []string `json:"topicList"`
	}
	if err := unmarshal(r.body, &j); err != nil {
		return nil, fmt.Errorf("list of topics from %s: %w", r.addr, err)
	}
	names, prefix := make(map[string]bool, len(j.Names)), c.FullName("")
	for _, name := range j.Names {
		if name, ok := strings.CutPrefix(name, prefix); ok {
			names[name] = true
		}
	}
	return names, nil
}
