//go:build long

package rocketmq

import (
	"log/slog"
	"os"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
)

// fixture is a real RocketMQ cluster together with a node's data directory.
type fixture struct {
	cluster *rocketmqtest.Cluster
	dir     string
	clock   *storetest.Clock
	recent  int64 // Options.MaxRecentBytes
	index   int64 // Options.MaxIndexBytes
}

// openedStore is a store together with its remoting client.
type openedStore struct {
	*Store
	client *remoting.Client
}

// Close closes the store and its client.
func (o *openedStore) Close() error {
	err := o.Store.Close()
	o.client.Close()
	return err
}

func (p *fixture) open() (*openedStore, error) {
	log := slog.New(slog.DiscardHandler)
	if os.Getenv("STORE_LOG") != "" {
		log = slog.Default()
	}
	client, err := remoting.New(remoting.Options{Namesrv: []string{p.cluster.Namesrv()}})
	if err != nil {
		return nil, err
	}
	s, err := Open(Options{
		Client: client, Dir: p.dir, Prefix: registry.Prefix(p.cluster.SystemTopicPrefix()), Retained: &retain.Limits{},
		Clock: p.clock.Now, Logger: log, DefaultTopic: "MQTT_DEFAULT", MaxRecentBytes: p.recent, MaxIndexBytes: p.index,
	})
	if err != nil {
		client.Close()
		return nil, err
	}
	return &openedStore{s, client}, nil
}
