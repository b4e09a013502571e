package rocketmq

import (
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/consume"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/sessions"
)

// Stats holds the store's monotonic counters.
type Stats struct {
	clusterStats
	registryStats
	logStats
	produceStats
	consumeStats
	javaStats
	sessionStats
	retainStats
}

// These aliases let Stats embed the counters of each component under a distinct name.
type (
	clusterStats  = cluster.Stats
	registryStats = registry.Stats
	logStats      = logical.Stats
	produceStats  = produce.Stats
	consumeStats  = consume.Stats
	javaStats     = java.Stats
	sessionStats  = sessions.Stats
	retainStats   = retain.Stats
)
