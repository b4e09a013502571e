package node

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
)

// BansFile is the journal of the bans, in dataDir.
const BansFile = "bans.jsonl"

const listSweepInterval = time.Minute

// storage is the interface that the node needs from either store.
type storage interface {
	store.Store
	store.Directory
}

// NewClient creates the RocketMQ client without connecting. It returns nil for the embedded store.
func NewClient(c *config.Config, problems *health.Tracker, dial dialFunc) (*remoting.Client, error) {
	if c.Store.Type != config.StoreRocketMQ {
		return nil, nil
	}
	tls, err := loadRocketMQTLS(c)
	if err != nil {
		return nil, fmt.Errorf("rocketmqCaCertFile: %w", err)
	}
	return remoting.New(remoting.Options{
		Namesrv:       c.RocketMQ.NameServers,
		Namespace:     c.RocketMQ.Namespace,
		MaxProxyPulls: proxyPulls(c),
		Dial:          dial,
		TLS:           tls,
		Refused:       func(e *remoting.ResponseError) { cluster.ObserveError(problems, e) },
		QuietTopic:    registry.Prefix(c.Cluster.SystemTopicPrefix).Nodes(),
		// All nodes should find a restarted broker at about the same time; see nodeTimeout.
		BackoffMax: cluster.MaxBackoff,
		Credentials: remoting.Credentials{
			AccessKey:     c.RocketMQ.AccessKey,
			SecretKey:     c.RocketMQ.SecretKey,
			SecurityToken: c.RocketMQ.SecurityToken,
		},
	})
}

// openStore opens the embedded log or the RocketMQ store. It waits for RocketMQ until ctx is done.
func (n *Node) openStore(ctx context.Context) (err error) {
	if !n.cfg.Store.Persistence {
		return n.openMemoryStore()
	}
	defer func() {
		if errno.IsCorrupt(err) {
			err = fmt.Errorf("%w; %s", err, kv.AdviseFsck)
		}
	}()
	if n.client != nil {
		n.steady = store.NewSteadyClock(n.control.Host.Wall)
		err = checkReservedTopics(n.cfg)
		if err != nil {
			return err
		}
	}
	n.dataDir, err = openDataDir(n.cfg, n.log)
	if err != nil {
		return err
	}
	if n.client == nil {
		if err := n.beginSwap(ctx); err != nil {
			return err
		}
		o := localOptions(n)
		o.Repair, o.Interrupted = n.repairMode(), ctx.Err
		o.Step = func(step string) { n.noteStep(ctx, step) }
		n.embedded, err = local.Open(o)
		if err != nil {
			return err
		}
		n.store = n.embedded
		n.acceptHoles()
	}
	if err := n.openLists(); err != nil {
		return err
	}
	if n.embedded != nil {
		n.bans.SetBudgets(n.embedded.Writer(space.Concluding), n.embedded.Writer(space.Favored))
		n.users.SetBudgets(n.embedded.Writer(space.Concluding), n.embedded.Writer(space.Favored))
		return n.finishRestore(ctx)
	}
	if len(n.cfg.RocketMQ.StaticFirstTopics) == 0 {
		n.log.Info("staticFirstTopics is not set; topics are consumed on demand")
		if n.cfg.Topics.P2P {
			n.log.Info("p2p delivery covers the first-level topics in ALL_FIRST_TOPICS",
				"hint", "add others to staticFirstTopics; unlisted topics are covered only while they have a subscriber on this node")
		}
	}
	n.rocketmq, err = rocketmq.Open(rocketmqOptions(ctx, n))
	if err != nil {
		return fmt.Errorf("RocketMQ at %s: %w", strings.Join(n.cfg.RocketMQ.NameServers, ";"), err)
	}
	n.store = n.rocketmq
	n.users.Join(n.rocketmq.Users())
	if LacksFirstTopics(ctx, n.cfg, n.client) {
		n.log.Warn(NoFirstTopicsText, "key", "staticFirstTopics", "hint", NoFirstTopicsHint)
	}
	return nil
}

// The result of LacksFirstTopics, for operators.
const (
	NoFirstTopicsText = "no first-level topic is listed, and this node cannot create new ones"
	NoFirstTopicsHint = "create the devices' topics in RocketMQ and add them to staticFirstTopics; " +
		"until then, unlisted topics that exist are refused, and the others share defaultTopic"
)

// LacksFirstTopics reports whether a node with this configuration has no listed first-level topic,
// and cannot create one in RocketMQ.
func LacksFirstTopics(ctx context.Context, c *config.Config, client *remoting.Client) bool {
	o := rocketmqSettings(c)
	return o.LacksFirstTopics(ctx, client)
}

// reloadFirstTopics applies a changed staticFirstTopics.
func (n *Node) reloadFirstTopics(next *config.Config) {
	if n.rocketmq == nil {
		return
	}
	if err := n.rocketmq.SetStaticFirstTopics(next.RocketMQ.StaticFirstTopics); err != nil {
		n.log.Warn("ignoring some topics listed in staticFirstTopics", "err", err)
	}
}

// noteStep records what a store that is being opened does next. It also opens the API socket, so
// that commands can tell the operator. That has to wait for the first step, when dataDir is locked,
// because the socket might otherwise replace that of a running node.
func (n *Node) noteStep(ctx context.Context, step string) {
	if n.console.step.Swap(&step) == nil {
		n.listenOnSocket(ctx) // openSocket logs the failures
	}
}

// describeStep returns a suffix that names the current step of startup, or "".
func (n *Node) describeStep() string {
	if step := n.console.step.Load(); step != nil {
		return " (current step: " + *step + ")"
	}
	return ""
}

// clock returns the clock of the store, which must be open.
func (n *Node) clock() *store.Clock {
	if n.embedded != nil {
		return n.embedded.Clock()
	}
	return store.NewClock(n.now, n.now)
}

// now returns the system time, except while a node of a cluster does not trust its system clock.
func (n *Node) now() time.Time {
	if n.steady != nil {
		return n.steady.Now()
	}
	return time.Now()
}

// closeStore closes the store, if it was opened.
func (n *Node) closeStore(timeout time.Duration) error {
	switch {
	case n.store == nil:
		return nil
	case n.rocketmq != nil:
		return n.rocketmq.CloseWithin(timeout)
	}
	return n.store.Close()
}

// checkReservedTopics rejects configured topic names that are reserved by RocketMQ or for this
// broker's internal logs.
func checkReservedTopics(c *config.Config) error {
	for _, first := range c.RocketMQ.StaticFirstTopics {
		if topic.Reserved(first) {
			return fmt.Errorf("staticFirstTopics: %s is reserved by RocketMQ or by this broker and carries no client messages; remove it",
				first)
		}
	}
	if topic.Reserved(c.RocketMQ.DefaultTopic) {
		return fmt.Errorf("defaultTopic=%s is reserved by RocketMQ or by this broker; choose a different name", c.RocketMQ.DefaultTopic)
	}
	return nil
}

// maxIndexBytes converts the maxIndexBytes setting to the stores' convention, in which 0 selects
// the default and -1 disables the index.
func maxIndexBytes(c *config.Config) int64 {
	if c.Store.MaxIndexBytes == config.Auto {
		return 0
	}
	return cmp.Or(c.Store.MaxIndexBytes, -1)
}

func localOptions(n *Node) local.Options {
	c, budget := n.cfg, n.cfg.MemoryBudget()
	return local.Options{
		Dir:            c.Store.DataDir,
		Wall:           n.control.Host.Wall,
		FS:             n.control.Host.Disk,
		SegmentSize:    max(c.Store.SegmentSize, 0), // 0 for config.Auto
		RetentionTime:  config.NegativeIfNever(c.Store.RetentionTime),
		RetentionBytes: c.Store.RetentionBytes,
		DiskReserve:    max(c.Store.DiskReserve, 0),
		MaxIndexBytes:  maxIndexBytes(c),
		LendBytes:      store.MaxLentPayload,
		Queued:         store.NewQueuedTopics(c.Sessions.QueueQoS0),

		RecentBytes: budget.Recent, ViewBytes: budget.View, IndexMemoryBytes: budget.Index, Pressure: &n.pressure,
		SurveyBytes: budget.Survey,
		// Three batches can be in flight, and the view copies the retained messages of one twice.
		BatchBytes: budget.Batch / 2,

		Shares:           &n.shares,
		MaxRetained:      int64(c.Meta.MaxRetained),
		MaxRetainedBytes: c.Meta.MaxRetainedBytes,
		RetainFor:        max(config.NegativeIfNever(c.Meta.RetainFor), 0),
		LeaveRetained:    !c.Meta.Enabled,
		DropWills:        !c.Meta.Enabled,
		NoWillGrace:      c.Meta.WillGrace == 0,
		NoSync:           !c.Store.SyncFlush,
		RebuildView:      n.control.RebuildView,
		AwaitStart:       true,
		CommitDelay:      c.Store.CommitDelay,
		CheckpointDelay:  time.Second,
		BeforeWait:       n.beforeStoreWaits,
		Logger:           n.log,
	}
}

func rocketmqOptions(ctx context.Context, n *Node) rocketmq.Options {
	o := rocketmqSettings(n.cfg)
	o.Client, o.Problems, o.Context, o.Logger, o.Steady = n.client, n.problems, ctx, n.log, n.steady
	o.Step = func(step string) { n.noteStep(ctx, step) }
	o.Dir, o.Bans, o.Users, o.Pressure, o.BeforeWait = n.dataDir.views, n.bans, n.users, &n.pressure, n.beforeStoreWaits
	if o.Retained != nil {
		o.Retained.Shares = &n.shares
	}
	return o
}

// RocketMQResources lists what a node with this configuration needs in RocketMQ.
func RocketMQResources(c *config.Config) cluster.Resources {
	o := rocketmqSettings(c)
	return o.Resources()
}

// rocketmqSettings returns the options that follow from the configuration alone.
func rocketmqSettings(c *config.Config) rocketmq.Options {
	var retained *retain.Limits
	// Removing a session ends the grace of its will. A node without wills need not have the other
	// nodes' willGrace, so it assumes the longest.
	willGrace := config.MaxWillGrace
	if c.Meta.Enabled {
		willGrace = c.Meta.WillGrace
		retained = &retain.Limits{
			MaxTopics: int64(c.Meta.MaxRetained), MaxBytes: c.Meta.MaxRetainedBytes,
			KeepFor: max(config.NegativeIfNever(c.Meta.RetainFor), 0),
		}
	}
	return rocketmq.Options{
		Retained: retained,
		TagRules: c.RocketMQ.TagRules,
		Apsara:   c.RocketMQ.Apsara,
		Queued:   store.NewQueuedTopics(c.Sessions.QueueQoS0),
		Group:    c.RocketMQ.Group,
		Memory:   c.MemoryBudget(),

		Prefix: registry.Prefix(c.Cluster.SystemTopicPrefix),
		Timers: sessionlog.Timers{
			HeartbeatInterval: c.Cluster.HeartbeatInterval, FenceAfter: c.Cluster.NodeTimeout,
			HandoffTimeout: c.Cluster.HandoffTimeout, WillGrace: willGrace,
		},
		FinalizeUpgrade: c.Cluster.FinalizeUpgrade,

		PercentFirstTopics: c.RocketMQ.PercentFirstTopics,

		StaticFirstTopics: c.RocketMQ.StaticFirstTopics,
		Cluster:           c.RocketMQ.ClusterName,
		ReplacedBrokers:   c.RocketMQ.ReplacedBrokers,
		DefaultTopic:      c.RocketMQ.DefaultTopic,
		MaxFirstTopics:    c.RocketMQ.MaxFirstTopics,
		TopicQueues:       int32(c.RocketMQ.TopicQueues),
		QueueFailover:     max(config.NegativeIfNever(c.RocketMQ.QueueFailover), 0),
		NeverFailOver:     c.RocketMQ.QueueFailover == config.Never,
		RequireSendOK:     c.RocketMQ.RequireSendOK,
		MaxPendingBytes:   c.RocketMQ.MaxPendingBytes,
		MaxRecentBytes:    c.RocketMQ.MaxRecentBytes,
		MaxIndexBytes:     maxIndexBytes(c),
		Java: java.Settings{
			Dispatch: java.Dispatch(c.RocketMQ.LMQDispatch), MaxLMQs: c.RocketMQ.MaxLMQs, RetryTopic: c.RocketMQ.RetryTopic,
			ConsumeListed: c.Meta.Enabled,
		},
		Address: hostAddress(c.LocalIP()),
	}
}

// hostAddress returns the given address if it is valid. Otherwise it returns the first global
// unicast address of this machine, preferring IPv4, or the zero Addr if there is none.
func hostAddress(said netip.Addr) netip.Addr {
	if said.IsValid() {
		return said
	}
	all, err := net.InterfaceAddrs()
	if err != nil {
		return said // the store uses a default for the zero Addr
	}
	return firstAddress(all)
}

func firstAddress(all []net.Addr) netip.Addr {
	var ipv6 netip.Addr
	for _, a := range all {
		prefix, err := netip.ParsePrefix(a.String())
		ip := prefix.Addr().Unmap()
		switch {
		case err != nil || !ip.IsGlobalUnicast(): // skips loopback and link-local addresses
		case ip.Is4():
			return ip
		case !ipv6.IsValid():
			ipv6 = ip
		}
	}
	return ipv6
}
