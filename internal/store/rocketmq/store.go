package rocketmq

import (
	"context"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/channel"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/consume"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/notes"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retire"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/sessions"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/systemlog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/userlist"
)

// Store implements store.Store on RocketMQ.
type Store struct {
	opts   Options
	client *remoting.Client
	log    *throttle.Logger
	ids    *message.IDs
	node   string // random ID of this process run, stored in every message
	stats  Stats

	cluster *cluster.Cluster // brokers, topics and queues
	// Maps first-level topics to RocketMQ topics, and holds the notes that nodes share.
	registry   *registry.Registry
	producer   *produce.Producer    // sends messages
	source     *consume.Source      // reads messages
	java       *java.Proxies        // coexistence with Java proxies
	logs       *logical.Logs        // reads queues and maps their offsets
	systemLogs []*systemlog.Log     // the system logs; constant once the store is open
	retirer    *retire.Retirer      // takes brokers out of service
	bans       *notes.Keeper        // nil without Options.Bans
	users      *userlist.Replicator // nil without Options.Users
	channel    *channel.Channel     // carries frames between the nodes
	losses     losses               // data losses that have been logged
	barriers   barriers             // the callers of AfterDelivery
	static     staticTopics

	unconsumed func(*store.Message) // see ObserveUnconsumed; may be nil

	*sessions.Keeper // stores the sessions, and sends QoS 2 messages and wills
	*retain.Messages // the retained messages; nil if they are disabled

	ctx    context.Context // canceled by Close
	cancel context.CancelFunc

	closing sync.Once
	closed  error
}
