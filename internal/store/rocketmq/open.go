package rocketmq

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/pulse"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/channel"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/consume"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retire"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/sessions"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
)

// Open opens the store and starts tailing the static first-level topics. It waits until RocketMQ is
// available or o.Context is done.
func Open(o Options) (*Store, error) {
	o = o.withDefaults()
	o.Problems = o.Problems.Scope()
	ids, err := message.NewIDs(o.Address, os.Getpid())
	if err != nil {
		return nil, fmt.Errorf("localAddress: %w", err)
	}
	var node [8]byte
	_, _ = rand.Read(node[:]) // Reading random bytes never fails.
	s := &Store{opts: o, client: o.Client, ids: ids, node: hex.EncodeToString(node[:]), log: throttle.New(o.Logger, time.Second, time.Now)}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.build()
	s.bans = s.keepBans()
	s.retirer, s.users = s.newRetirer(), s.keepUsers()
	s.cluster.Tasks.Go(s.cluster.WatchProblems)
	if err := s.awaitRocketMQ(o.Context); err != nil {
		s.stop()
		return nil, errors.Join(err, s.Keeper.Close(), s.CloseRetained())
	}
	s.channel = channel.Start(channel.Options{
		Cluster: s.cluster, IDs: ids, Topic: o.Prefix.Nodes(), RouteInterval: o.RouteInterval, Skipped: &s.stats.NotRegistered,
	})
	s.retirer.Start(retire.Views{SystemLogs: s.systemLogs, Sessions: s.SessionLog(), Retained: s.Messages})
	o.Problems.AddSource(health.RocketMQ, s.outages)
	o.Problems.AddSource(health.RocketMQ, s.retirer.Problems)
	o.Problems.AddSource(health.Disk, s.lagProblems)
	s.cluster.WarnAboutProxy()
	s.cluster.CheckDurability(s.ctx)
	s.cluster.Tasks.Go(s.cluster.WatchDurability)
	s.cluster.Tasks.Go(s.cluster.WatchStranded)
	s.cluster.Tasks.Go(s.runMaintenance)
	s.cluster.Tasks.Go(s.source.ResumeIndexing)
	s.cluster.Tasks.Go(func() { s.registry.Renew(s.renewOthers) })
	if s.bans != nil {
		s.bans.StartRenewing()
	}
	if s.users != nil {
		o.Step("read the list of users")
		s.users.Start(o.Context)
	}
	s.java.Start(o.Context)
	return s, nil
}

// build creates the store's components and wires them together, without contacting RocketMQ.
// Lower-level components call higher-level ones through closures, because the higher-level ones are
// created later.
func (s *Store) build() {
	o := &s.opts
	s.cluster = cluster.New(cluster.Options{
		Client: s.client, Log: s.log, Context: s.ctx, Stats: &s.stats.clusterStats, Problems: o.Problems, Clock: o.Steady.SystemTime,
		Name: o.Cluster, DefaultTopic: o.DefaultTopic, ProbeTopic: o.Prefix.Sessions(), QueueFailover: o.QueueFailover,
		NeverFailOver: o.NeverFailOver, RouteInterval: o.RouteInterval, RequireSendOK: o.RequireSendOK,
		BeforeWait: o.BeforeWait, ReplacedBrokers: o.ReplacedBrokers,
		RegistryTopic: o.Prefix.Registry(), OptionalTopic: o.Prefix.Nodes(), Group: o.Group,
		QueuesOf:         func(topic string) int32 { return cmp.Or(s.registry.QueuesOfSuccessor(topic), o.queuesOf(topic)) },
		RouteChanged:     func(topic string) { s.source.RouteChanged(topic) },
		ClientTopics:     func() []string { return s.registry.PublishedTopics() },
		MessageTopics:    func() []string { return append(s.registry.KnownTopics(), s.source.Subscribed()...) },
		RegisteredTopics: func() []string { return s.registry.TopicsOf("#") },
		WriteProbe:       func(ctx context.Context, q *cluster.Queue) error { return s.registry.WriteProbe(ctx, q) },
		FailOver:         func(b *cluster.Broker) { s.producer.FailOver(b) },
		NamesReserved:    func(names map[string]struct{}) { s.registry.DisownTopics(names) },
		Refreshed:        func() { s.registry.Refresh() },
	})
	s.registry = registry.New(registry.Options{
		Cluster: s.cluster, IDs: s.ids, Stats: &s.stats.registryStats, Clock: o.Clock, Prefix: o.Prefix, Problems: o.Problems,
		StaticFirstTopics: o.StaticFirstTopics, DefaultTopic: o.DefaultTopic, MaxFirstTopics: o.MaxFirstTopics,
		QueueFailover: o.QueueFailover, ReplacedBrokers: o.ReplacedBrokers, PercentFirstTopics: o.PercentFirstTopics,
		Choose:     func(topic string, qs []*cluster.Queue) *cluster.Queue { return s.java.ChooseQueue(topic, qs) },
		Changed:    func(first string) { s.source.RouteChanged(first) },
		Subscribed: func() []string { return s.source.Subscribed() },
		BusyQueue:  func(b *cluster.Broker) *cluster.Queue { return s.BusyQueue(b) },
	})
	s.logs = logical.New(logical.Options{
		Cluster: s.cluster, Registry: s.registry, Stats: &s.stats.logStats, QueueFailover: o.QueueFailover,
		CacheBytes: o.Memory.Pulls, Pressure: o.Pressure,
		LoadBookmark: func(q store.Queue) ([]byte, error) { return s.LoadBookmark(q) },
		SaveBookmark: func(q store.Queue, bookmark []byte) { s.SaveBookmark(q, bookmark) },
		Truncated:    func(q *cluster.Queue, at int64) { s.producer.NoteTruncation(q, at) },
	})
	s.producer = produce.New(produce.Options{
		Cluster: s.cluster, Logs: s.logs, Stats: &s.stats.produceStats, IDs: s.ids, Node: s.node, Clock: o.Clock, Monotonic: o.Monotonic,
		QueueFailover: o.QueueFailover, MaxBatchBytes: o.MaxBatchBytes, MaxPendingBytes: o.MaxPendingBytes,
		AddLMQs: func(e *codec.Encoder, topic string, out codec.Encoded) (codec.Encoded, int) {
			return s.java.AddLMQs(e, topic, out)
		},
		SelectQueue: s.registry.SelectQueue, Pulse: func() *pulse.Pulse { return s.Pulse() }, TagRules: o.TagRules, Apsara: o.Apsara,
		Queued: o.Queued,
	})
	s.source = consume.New(consume.Options{
		Cluster: s.cluster, Registry: s.registry, Logs: s.logs, Stats: &s.stats.consumeStats, Logger: o.Logger, Clock: o.Clock,
		DefaultTopic: o.DefaultTopic, MaxRecentBytes: o.MaxRecentBytes, MaxIndexBytes: o.MaxIndexBytes, QueueFailover: o.QueueFailover,
		NotifiedUpTo: s.producer.NotifiedUpTo, RetryTopic: o.Java.RetryTopic, Queued: o.Queued,
		IndexRunRecords: o.IndexRunRecords, EachSubscription: s.eachSubscription, IndexMemoryBytes: o.Memory.Index, Pressure: o.Pressure,
	})
	s.java = java.New(java.Options{
		Settings: o.Java, Cluster: s.cluster, Registry: s.registry, Logs: s.logs, Source: s.source, Stats: &s.stats.javaStats,
		DefaultTopic: o.DefaultTopic, RouteInterval: o.RouteInterval, Watch: s.Watch, Unwatch: s.Unwatch,
	})
	s.Keeper = sessions.New(sessions.Options{
		Cluster: s.cluster, Registry: s.registry, Logs: s.logs, Producer: s.producer, Stats: &s.stats.sessionStats,
		Logger: o.Logger, Steady: o.Steady, Clock: o.Clock, Monotonic: o.Monotonic, RequireSendOK: o.RequireSendOK,
		Topic: o.Prefix.Sessions(), Dir: o.Dir, NewLog: s.newSystemLog, QueueFailover: o.QueueFailover, MaxMessageBytes: o.MaxMessageBytes,
		Timers: o.Timers, FinalizeUpgrade: o.FinalizeUpgrade, ViewBytes: o.Memory.SessionView, MaxPendingBytes: o.Memory.PendingChanges,
	})
}

// renewOthers rewrites the expiring or lost records that the registry does not manage itself.
func (s *Store) renewOthers(due bool) {
	s.logs.RenewNotes(s.ctx)
	s.RenewRetained()
	s.announceQueuing()
	s.RenewOld(due)
}

// Accepting returns nil if the store currently accepts publishes, and otherwise the reason why it
// does not.
func (s *Store) Accepting() error {
	if !s.Pulse().Alive() {
		return produce.ErrPaused
	}
	if p := s.Impairment(); p != nil {
		return &health.Error{Problem: *p}
	}
	return s.cluster.Accepting()
}

// Durability describes the failures that acknowledged messages survive, based on the last known
// broker settings. powerLoss is true only if the messages are certain to survive a power loss.
func (s *Store) Durability() (powerLoss bool, text string) { return s.cluster.Durability() }

// awaitRocketMQ retries the startup steps that need RocketMQ until they succeed. It logs which step
// is blocked, while Options.Problems logs the underlying cause.
func (s *Store) awaitRocketMQ(ctx context.Context) error {
	reason, loggedAt := "", time.Time{}
	for {
		err := s.tryOpen(ctx)
		if err == nil {
			return nil
		}
		// Retrying cannot fix a configuration error.
		if ctx.Err() != nil || errors.Is(err, sessionlog.ErrUpgrade) ||
			(errors.Is(err, store.ErrTopic) && !errors.Is(err, cluster.ErrRefused) && !cluster.IsForbidden(err)) {
			return errors.Join(err, ctx.Err())
		}
		if ago := time.Since(loggedAt); ago >= waitLogInterval || (ago >= waitLogMinInterval && err.Error() != reason) {
			reason, loggedAt = err.Error(), time.Now()
			s.opts.Logger.Warn("waiting for RocketMQ", "err", err)
		}
		s.opts.Step("wait for RocketMQ: " + err.Error())
		syncutil.Sleep(ctx, openRetryDelay)
	}
}

const (
	openRetryDelay  = 2 * time.Second
	waitLogInterval = time.Minute // interval between log messages while waiting for RocketMQ
	// Shorter interval that applies when the reason for waiting has changed.
	waitLogMinInterval = 10 * time.Second
)

func (s *Store) tryOpen(ctx context.Context) error {
	s.opts.Step("find the brokers and the system topics")
	if err := s.registry.Open(ctx); err != nil {
		return err
	}
	if err := s.cluster.CheckAccess(ctx, s.opts.requiredTopics()); err != nil {
		return err
	}
	if err := s.java.Open(ctx); err != nil {
		return err
	}
	s.opts.Step("read the session log")
	if err := s.Open(ctx); err != nil {
		return err
	}
	if s.opts.Retained != nil && s.Messages == nil {
		s.opts.Step("read the retained message log")
		var err error
		s.Messages, err = s.openRetained(ctx)
		if err != nil {
			return err
		}
	}
	s.opts.Step("open the topic index and the topics of clients")
	if !s.source.HasIndex() && s.opts.MaxIndexBytes > 0 {
		s.source.OpenIndex(filepath.Join(s.opts.Dir, "index"))
	}
	return s.consumeStaticTopics(ctx)
}

// openRetained opens the retained message log. The session log must already be open.
func (s *Store) openRetained(ctx context.Context) (*retain.Messages, error) {
	o := &s.opts
	return retain.Open(ctx, retain.Options{
		Limits: *o.Retained, Cluster: s.cluster, Registry: s.registry, Logs: s.logs, Producer: s.producer,
		Stats: &s.stats.retainStats, Logger: o.Logger, Clock: o.Clock, MayExpire: o.Steady.IsVerified,
		Topic: o.Prefix.Retained(), Dir: o.Dir, NewLog: s.newSystemLog, QueueFailover: o.QueueFailover,
		MaxMessageBytes: o.MaxMessageBytes, MaxPendingBytes: o.MaxPendingBytes / 2, ViewBytes: o.Memory.RetainedView,
		FailView: s.FailView, Failed: s.Failed(), Chosen: s.SessionLog().Chosen,
	})
}

// trimInterval is how often the entries of messages that RocketMQ has deleted are removed from the
// topic index.
const trimInterval = time.Minute

// runMaintenance performs the periodic cleanup and checks until the store closes.
func (s *Store) runMaintenance() {
	t := time.NewTicker(time.Second)
	defer t.Stop()
	trim := time.NewTicker(trimInterval)
	defer trim.Stop()
	logDrained := s.retirer.ProblemLogger()
	for {
		select {
		case <-t.C:
			s.source.Tidy()
			logDrained()
		case <-trim.C:
			s.source.TrimIndex()
		case <-s.ctx.Done():
			return
		}
	}
}

// Close calls CloseWithin with a timeout that is long enough for all pending messages. It allows
// QueueFailover for a message's original broker, another QueueFailover for the broker that the
// message may move to, and a little more for the last request.
func (s *Store) Close() error {
	return s.CloseWithin(2*s.opts.QueueFailover + cluster.QueryTimeout + sessions.LeaveTimeout)
}

// CloseWithin rejects new appends, waits for the pending ones, saves the read checkpoints, and
// closes the session log. Messages that RocketMQ has not accepted within timeout fail with
// store.ErrClosed. CloseWithin is idempotent.
func (s *Store) CloseWithin(timeout time.Duration) error {
	s.closing.Do(func() {
		until := time.Now().Add(timeout)
		// Reserve time for Leave, so that its records reach the healthy brokers even if other
		// brokers are unresponsive.
		leaveTime := min(sessions.LeaveTimeout, timeout/3)
		s.producer.Close(time.Until(until)-leaveTime, s.Budgets()...)
		s.java.FinishMoves()
		s.Leave(max(leaveTime, min(sessions.LeaveTimeout, time.Until(until))))
		s.stop()
		s.closed = errors.Join(s.Keeper.Close(), s.CloseRetained())
	})
	return s.closed
}

// stop ends the store's problems, stops all goroutines and closes the index.
func (s *Store) stop() {
	s.source.StopTailing()
	s.opts.Problems.Close()
	s.cancel()
	s.cluster.Tasks.Wait()
	s.source.CloseIndex()
}

// Java returns the component that handles coexistence with Java proxies and the migration of their
// clients.
func (s *Store) Java() *java.Proxies { return s.java }

// Channel returns the channel to the other nodes.
func (s *Store) Channel() store.Channel { return s.channel }

// Stats returns the store's live counters.
func (s *Store) Stats() *Stats { return &s.stats }

// IndexBytes returns the size of the topic index on disk.
func (s *Store) IndexBytes() int64 { return s.source.IndexBytes() }

// SessionLogStats returns the live counters of the session log.
func (s *Store) SessionLogStats() *sessionlog.Stats { return s.SessionLog().Stats() }
