package channel

import (
	"context"
	"errors"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// Examine returns a warning if a broker lacks the topic, or if the account may not read it. It
// writes nothing, and leaves outages to cluster.Examine.
func Examine(ctx context.Context, client *remoting.Client, need cluster.Resources) []cluster.Finding {
	err := checkTopic(ctx, client, need)
	if !needsOperator(err) {
		return nil
	}
	return []cluster.Finding{{
		Key: "channel", Level: cluster.LevelWarning, Hint: remedy(client, need.Channel),
		Text: fmt.Sprintf("nodes need the topic %s to see and ask each other: %v", client.FullName(need.Channel), err),
	}}
}

func checkTopic(ctx context.Context, client *remoting.Client, need cluster.Resources) error {
	registry, err := client.Route(ctx, need.Registry)
	if err != nil && !client.IsProxied() {
		return nil // No node has run yet, and the first one creates both topics.
	}

	route, err := client.Route(ctx, need.Channel)
	if errors.Is(err, remoting.ErrTopicNotExist) {
		return errAbsent
	}
	if err != nil {
		return err
	}

	for _, b := range registry.Brokers {
		if _, hasMaster := registry.Master(b.Name); !hasMaster || (need.Cluster != "" && b.Cluster != need.Cluster) {
			continue
		}
		addr, ok := route.Master(b.Name)
		if !ok {
			return fmt.Errorf("%w on broker %s", errAbsent, b.Name)
		}

		end, err := client.MaxOffset(ctx, addr, need.Channel, 0)
		if err == nil {
			_, err = client.PullSync(ctx, addr, &remoting.PullRequest{Group: need.Group, Topic: need.Channel, Offset: end, MaxMsgs: 1})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
