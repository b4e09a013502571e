package rocketmq

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
)

var cases atomic.Int64

// The suite of every store, on a real broker as it is installed.
func TestConformance(t *testing.T) {
	c := shared.Cluster(t)
	conformance(t, c)
}

func conformance(t *testing.T, c *rocketmqtest.Cluster) {
	t.Helper()
	storetest.Run(t, func(t *testing.T, clock *storetest.Clock) storetest.Backend {
		n := cases.Add(1)
		p := &place{namesrv: c.Namesrv(), dir: t.TempDir(), prefix: prefixOf(n), clock: clock}
		return storetest.Backend{
			Open:       func() (_ store.Store, err error) { p.opened, err = p.open(); return p.opened, err },
			Spread:     p.spread,
			TooLarge:   4 << 20,
			Prefix:     fmt.Sprint("conformance-", os.Getpid()%1000, "-", n),
			ManyQueues: true,
			Later:      true,
			Shared:     true,

			LongestTopic: 20_000,
		}
	})
}

func prefixOf(n int64) registry.Prefix {
	return registry.Prefix(fmt.Sprintf("%s%d_%d_", registry.DefaultPrefix, os.Getpid(), n))
}

// place is a RocketMQ and a node's data directory.
type place struct {
	namesrv, dir string
	prefix       registry.Prefix
	clock        *storetest.Clock
	recent       int64 // Options.MaxRecentBytes
	index        int64 // Options.MaxIndexBytes

	opened *openedStore // the conformance suite's
}

// spread sends messages as RocketMQ's producers do: each to the next queue.
func (p *place) spread(t *testing.T, topic string, payloads []string) {
	first, _, _ := strings.Cut(topic, "/")
	queues := p.opened.cluster.KnownTopic(first).Queues()
	for i, payload := range payloads {
		p.opened.produce(t, queues[i%len(queues)], topic, payload)
	}
}

// produce sends a message as RocketMQ's producers do, and waits for the answer.
func (o *openedStore) produce(t testing.TB, q *cluster.Queue, topic, payload string) {
	t.Helper()
	var props []byte
	var err error
	for _, p := range [][2]string{{codec.PropUniqKey, payload}, {"mqttTopic", topic}} {
		if props, err = message.AppendProperty(props, p[0], []byte(p[1])); err != nil {
			t.Fatal(err)
		}
	}
	r := remoting.SendRequest{Topic: q.Name.Topic, QueueID: q.Name.ID, Properties: string(props), Body: []byte(payload)}
	if _, err := o.client.SendSync(t.Context(), q.Broker.Addr(), &r); err != nil {
		t.Fatal(err)
	}
}

// openedStore is a store with what it needs.
type openedStore struct {
	*Store
	client *remoting.Client
}

// Close closes all of it.
func (o *openedStore) Close() error {
	err := o.Store.Close()
	o.client.Close()
	return err
}

func (p *place) open() (*openedStore, error) {
	log := slog.New(slog.DiscardHandler)
	if os.Getenv("STORE_LOG") != "" {
		log = slog.Default()
	}
	client, err := remoting.New(remoting.Options{Namesrv: []string{p.namesrv}})
	if err != nil {
		return nil, err
	}
	s, err := Open(Options{Client: client, Dir: p.dir, Prefix: p.prefix, Retained: &retain.Limits{}, Clock: p.clock.Now, Logger: log, DefaultTopic: "MQTT_DEFAULT", MaxRecentBytes: p.recent, MaxIndexBytes: p.index})
	if err != nil {
		client.Close()
		return nil, err
	}
	return &openedStore{s, client}, nil
}
