package rocketmq

import (
	"context"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/consume"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/queuelog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/sessions"
)

// Store implements store.Store on RocketMQ.
type Store struct {
	opts   Options
	client *remoting.Client
	log    *throttle.Logger
	ids    *message.IDs
	node   string // this start of the process: random, in every message
	stats  Stats

	cluster  *cluster.Cluster   // brokers, topics and queues
	registry *registry.Registry // which topic a first level is, and notes of other nodes
	producer *produce.Producer  // sends messages
	consumer *consume.Consumer  // reads messages
	java     *java.Proxies      // all that is for Java proxies
	logs     *queuelog.Logs     // reads queues, and knows what their offsets mean
	losses   losses             // which the log tells of

	*sessions.Keeper // keeps the sessions, and sends what needs one
	*retain.Messages // the retained messages; nil: none are kept

	ctx    context.Context // ends with Close
	cancel context.CancelFunc

	closing sync.Once
	closed  error
}
