package node

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/server"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/changelog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
)

const (
	bansFile         = "bans.jsonl" // in dataDir
	banPurgeInterval = time.Minute
)

// storage is what is asked of either store, beside the contract.
type storage interface {
	store.Store
	store.Directory
	// Accepting is nil while messages are taken; else it says why they are not.
	Accepting() error
}

// newClient makes the client of RocketMQ, which dials nothing yet; nil with the embedded store.
func newClient(c *config.Config, troubles *cluster.Troubles) (*remoting.Client, error) {
	if c.Store.Type != config.StoreRocketMQ {
		return nil, nil
	}
	tls, err := loadRocketMQTLS(c)
	if err != nil {
		return nil, fmt.Errorf("rocketmqCaCertFile: %w", err)
	}
	return remoting.New(remoting.Options{
		Namesrv: c.RocketMQ.NameServers,
		TLS:     tls,
		Refused: troubles.Refused,
		Credentials: remoting.Credentials{
			AccessKey:     c.RocketMQ.AccessKey,
			SecretKey:     c.RocketMQ.SecretKey,
			SecurityToken: c.RocketMQ.SecurityToken,
		},
	})
}

// openStore opens the embedded log, or RocketMQ, for which it waits until ctx ends.
func (p *Node) openStore(ctx context.Context) error {
	var err error
	if p.client != nil {
		if err = mayFollow(p.cfg); err != nil {
			return err
		}
	}
	if err = claimDataDir(p.cfg.Store.DataDir, p.cfg.Store.Type); err != nil {
		return err
	}
	if p.bans, err = ban.Open(filepath.Join(p.cfg.Store.DataDir, bansFile), time.Now); err != nil {
		return fmt.Errorf("load the bans: %w", err)
	}
	if p.client == nil {
		if p.embedded, err = local.Open(localOptions(p)); err != nil {
			return err
		}
		p.store = p.embedded
		return nil
	}
	if len(p.cfg.RocketMQ.StaticFirstTopics) == 0 {
		p.log.Info("topics are followed on demand: staticFirstTopics is not set")
		if p.cfg.Topics.P2P {
			p.log.Info("p2p topics reach their clients below first levels in ALL_FIRST_TOPICS",
				"hint", "staticFirstTopics adds others; below the rest they do while somebody on this node subscribes there")
		}
	}
	if p.rocketmq, err = rocketmq.Open(rocketmqOptions(ctx, p)); err != nil {
		return fmt.Errorf("RocketMQ at %s: %w", strings.Join(p.cfg.RocketMQ.NameServers, ";"), err)
	}
	p.store = p.rocketmq
	return nil
}

// closeStore closes the store, if it was opened.
func (p *Node) closeStore(patience time.Duration) error {
	switch {
	case p.store == nil:
		return nil
	case p.rocketmq != nil:
		return p.rocketmq.CloseWithin(patience)
	}
	return p.store.Close()
}

// mayFollow refuses names in the configuration that are no topics for clients' messages: RocketMQ's own, and those of this project's changelogs.
func mayFollow(c *config.Config) error {
	for _, first := range c.RocketMQ.StaticFirstTopics {
		if topic.Reserved(first) {
			return fmt.Errorf("staticFirstTopics: %s is a topic of RocketMQ's own or of this broker's, which has no messages of clients; take it out", first)
		}
	}
	if topic.Reserved(c.RocketMQ.DefaultTopic) {
		return fmt.Errorf("defaultTopic=%s is a topic of RocketMQ's own or of this broker's; choose another name", c.RocketMQ.DefaultTopic)
	}
	return nil
}

// maxIndexBytes translates the key for the stores, in whose options 0 is the default.
func maxIndexBytes(c *config.Config) int64 {
	if c.Store.MaxIndexBytes == config.Auto {
		return 0
	}
	return cmp.Or(c.Store.MaxIndexBytes, -1)
}

func localOptions(p *Node) local.Options {
	c := p.cfg
	return local.Options{
		Dir:            c.Store.DataDir,
		SegmentSize:    c.Store.SegmentSize,
		RetentionTime:  orNever(c.Store.RetentionTime),
		RetentionBytes: c.Store.RetentionBytes,
		DiskReserve:    c.Store.DiskReserve,
		MaxIndexBytes:  maxIndexBytes(c),
		LendBytes:      server.CopiedPayload, // sessions keep nothing of a QoS 0 message but its topic

		MaxRetained:      int64(c.Meta.MaxRetained),
		MaxRetainedBytes: c.Meta.MaxRetainedBytes,
		RetainFor:        max(orNever(c.Meta.RetainFor), 0),
		LeaveRetained:    !c.Meta.Enabled,
		DropWills:        !c.Meta.Enabled,
		NoWillGrace:      c.Meta.WillGrace == 0,
		NoSync:           !c.Store.SyncFlush,
		BeforeWait:       p.beforeStoreWaits,
		Logger:           p.log,
	}
}

func rocketmqOptions(ctx context.Context, p *Node) rocketmq.Options {
	c := p.cfg
	var listed func(first string) bool
	if c.Meta.Enabled {
		listed = router.MayPublish
	}
	var retained *retain.Limits
	if c.Meta.Enabled {
		retained = &retain.Limits{MaxTopics: int64(c.Meta.MaxRetained), MaxBytes: c.Meta.MaxRetainedBytes, KeepFor: max(orNever(c.Meta.RetainFor), 0)}
	}
	return rocketmq.Options{
		Retained: retained,
		Bans:     p.bans,

		Client:   p.client,
		Dir:      c.Store.DataDir,
		Logger:   p.log,
		Troubles: p.troubles,
		Context:  ctx,

		SessionExpiry: orNever(c.Sessions.MaxExpiry),
		Prefix:        registry.Prefix(c.Cluster.SystemTopicPrefix),
		Timers: changelog.Timers{
			Beat: c.Cluster.HeartbeatInterval, FenceAfter: c.Cluster.NodeTimeout, Handover: c.Cluster.HandoffTimeout, WillGrace: c.Meta.WillGrace,
		},
		FinalizeUpgrade: c.Cluster.FinalizeUpgrade,
		BeforeWait:      p.beforeStoreWaits,

		StaticFirstTopics: c.RocketMQ.StaticFirstTopics,
		Cluster:           c.RocketMQ.ClusterName,
		ReplacedBrokers:   c.RocketMQ.ReplacedBrokers,
		DefaultTopic:      c.RocketMQ.DefaultTopic,
		MaxFirstTopics:    c.RocketMQ.MaxFirstTopics,
		TopicQueues:       int32(c.RocketMQ.TopicQueues),
		QueueFailover:     c.RocketMQ.QueueFailover,
		RequireSendOK:     c.RocketMQ.RequireSendOK,
		MaxPendingBytes:   c.RocketMQ.MaxPendingBytes,
		MaxRecentBytes:    c.RocketMQ.MaxRecentBytes,
		MaxIndexBytes:     maxIndexBytes(c),
		Java:              java.Settings{Dispatch: java.Dispatch(c.RocketMQ.LMQDispatch), MaxLightQueues: c.RocketMQ.MaxLMQs, RetryTopic: c.RocketMQ.RetryTopic, Listed: listed},
		Address:           hostAddress(c.LocalIP()),
	}
}

// hostAddress is said, when it is an address, else the first of this machine's that others may know, IPv4 before IPv6. Not valid: there is
// none.
func hostAddress(said netip.Addr) netip.Addr {
	if said.IsValid() {
		return said
	}
	all, err := net.InterfaceAddrs()
	if err != nil {
		return said // the store has a default
	}
	return firstAddress(all)
}

func firstAddress(all []net.Addr) netip.Addr {
	var six netip.Addr
	for _, a := range all {
		prefix, err := netip.ParsePrefix(a.String())
		ip := prefix.Addr().Unmap()
		switch {
		case err != nil || !ip.IsGlobalUnicast(): // loopback and link-local ones are not
		case ip.Is4():
			return ip
		case !six.IsValid():
			six = ip
		}
	}
	return six
}
