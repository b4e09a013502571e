package doctor

import (
	"context"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
)

// SurveyJava inspects the configured RocketMQ cluster, and describes what it would currently take
// to migrate from the Java proxies that use it.
func SurveyJava(ctx context.Context, cfg *config.Config) ([]string, error) {
	client, err := node.NewClient(cfg, health.NewTracker(nil), nil)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	return java.Survey(ctx, client)
}
