package node

import (
	"context"
	"log/slog"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
)

// SurveyJava says what a switch from the Java proxies of the configured RocketMQ meets now.
func SurveyJava(ctx context.Context, cfg *config.Config) ([]string, error) {
	client, err := newClient(cfg, cluster.NewTroubles(slog.New(slog.DiscardHandler)))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	return java.Survey(ctx, client)
}
