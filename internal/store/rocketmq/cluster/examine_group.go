package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// ExamineGroup reports the broker settings that reject or throttle the pulls of a consumer group.
func ExamineGroup(ctx context.Context, client *remoting.Client, need Resources) (found []Finding) {
	if remoting.IsSystemGroup(need.Group) { // exempt from these settings
		return nil
	}

	info, _ := client.ClusterInfo(ctx) // Examine reports the error.
	for _, name := range slices.Sorted(maps.Keys(info.Brokers)) {
		b := info.Brokers[name]
		if need.Cluster != "" && b.Cluster != need.Cluster {
			continue
		}

		conf, _ := client.BrokerConfig(ctx, b.Addrs[masterID]) // nil if the account may not read it
		if conf["rejectPullConsumerEnable"] == "true" {
			found = append(found, pullsRejected(name, need.Group))
		}
		if conf["coldDataFlowControlEnable"] == "true" {
			found = append(found, Finding{
				Key: "cold-data " + name, Level: LevelWarning,
				Text: fmt.Sprintf("broker %s has coldDataFlowControlEnable=true: group %s reads old messages slowly", name, need.Group),
				Hint: "remove rocketmqGroup, because the default group is exempt, or raise cgColdReadThreshold on the broker",
			})
		}
	}
	return found
}

func pullsRejected(broker, group string) Finding {
	return Finding{
		Key: "pulls-rejected " + broker, Level: LevelError, Text: fmt.Sprintf("broker %s rejects all pulls of group %s", broker, group),
		Hint: "remove rocketmqGroup, because the default group is exempt, or set rejectPullConsumerEnable=false on the broker",
	}
}
