// Package rocketmq runs the RocketMQ cluster on which nodes are benchmarked. It also provides the
// baseline that nodes are compared with: a bare client that sends and pulls with the same requests
// on the same machine, but without MQTT. The bare client has no sessions, does not acknowledge
// deliveries and does no topic matching.
package rocketmq

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
)

const (
	// Version is the RocketMQ version that the benchmarks run.
	Version = rocketmqtest.Default
	// Queues is the number of queues per topic.
	Queues = 8

	// First is the name of the RocketMQ topic that nodes read and write at a low rate. It is also
	// the first level of the corresponding MQTT topics. It is created in advance, and floods use a
	// different topic so that their backlog does not affect it.
	First = "bench"
	// Flooded is the topic that both the nodes and the bare client flood, so that they write to the
	// same queues.
	Flooded = "bench-flood"

	// tailed is the topic on which the bare client measures latency. It is separate from First, so
	// that the nodes do not read those messages.
	tailed = "bench-tail"

	setupTimeout = 30 * time.Second
	settleStep   = 20 * time.Millisecond
)

// Cluster is a running name server and one broker, with the benchmark topics created.
type Cluster struct {
	cluster *rocketmqtest.Cluster
	addr    string
}

// Missing returns an error if a prerequisite is missing: a JDK, or Maven to download RocketMQ.
func Missing() error { return rocketmqtest.Available(Version) }

// Start starts RocketMQ with its files under dir. It uses the default settings, or
// flushDiskType=SYNC_FLUSH if sync is true. If measuring is false, RocketMQ is tuned to use less
// CPU, so its performance is not representative.
func Start(dir string, sync, measuring bool) (*Cluster, error) {
	started, err := rocketmqtest.Launch(rocketmqtest.Options{Version: Version, SyncFlush: sync, Benchmark: measuring, Dir: dir})
	if err != nil {
		return nil, fmt.Errorf("start RocketMQ: %w", err)
	}
	c := &Cluster{cluster: started, addr: started.Broker(0).Addr}
	if err := c.CreateTopics(First, Flooded, tailed); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// CreateTopics creates topics with Queues queues each, and marks them as a node would.
func (c *Cluster) CreateTopics(topics ...string) error {
	client, err := c.client()
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), setupTimeout)
	defer cancel()
	for _, topic := range topics {
		config := remoting.TopicConfig{Topic: topic, ReadQueues: Queues, WriteQueues: Queues, SysFlag: remoting.SysFlagMQTT}
		if err := client.CreateTopic(ctx, c.addr, config); err != nil {
			return err
		}
	}
	return nil
}

// Settle waits up to 30 s until the broker has dispatched all acknowledged messages to its consume
// queues. Dispatch lags during a flood, and the next measurement would otherwise pay for catching
// up. Failed requests are retried, because the broker cannot report its progress until RocketMQ's
// StoreStatsService has taken its first sample.
func (c *Cluster) Settle() error {
	client, err := c.client()
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), setupTimeout)
	defer cancel()
	for {
		info, err := client.BrokerRuntime(ctx, c.addr)
		if err == nil && info["dispatchBehindBytes"] == "0" {
			return nil
		}
		select {
		case <-ctx.Done():
			if err != nil {
				return fmt.Errorf("after %s: %w", setupTimeout, err)
			}
			return fmt.Errorf("after %s RocketMQ still has %s bytes to dispatch to its consume queues",
				setupTimeout, info["dispatchBehindBytes"])
		case <-time.After(settleStep):
		}
	}
}

// StoredBytes returns how many bytes the broker has written to its commit log. The sizes of its
// files do not show that, because they are allocated in advance.
func (c *Cluster) StoredBytes() (int64, error) {
	client, err := c.client()
	if err != nil {
		return 0, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), setupTimeout)
	defer cancel()

	info, err := client.BrokerRuntime(ctx, c.addr)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(info["commitLogMaxOffset"], 10, 64)
}

// client returns a new client with its own connections, as a separate process would have.
func (c *Cluster) client() (*remoting.Client, error) {
	return remoting.New(remoting.Options{Namesrv: []string{c.cluster.Namesrv()}})
}

// Namesrv returns the address of the name server as host:port.
func (c *Cluster) Namesrv() string { return c.cluster.Namesrv() }

// PID returns the broker's process ID.
func (c *Cluster) PID() int { return c.cluster.Broker(0).PID() }

// Close stops the cluster and removes its files.
func (c *Cluster) Close() error { return c.cluster.Close() }
