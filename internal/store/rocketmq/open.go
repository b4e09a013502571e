package rocketmq

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/pulse"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/changelog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/consume"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/queuelog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/sessions"
)

// Open waits until RocketMQ answers, at most until o.Context ends, and follows the static first topics.
func Open(o Options) (*Store, error) {
	o = o.withDefaults()
	ids, err := message.NewIDs(o.Address, os.Getpid())
	if err != nil {
		return nil, fmt.Errorf("localAddress: %w", err)
	}
	var node [8]byte
	_, _ = rand.Read(node[:]) // never fails
	s := &Store{opts: o, client: o.Client, ids: ids, node: hex.EncodeToString(node[:]), log: throttle.New(o.Logger, time.Second, o.Clock)}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.build()
	s.readBans()
	s.cluster.Tasks.Go(s.cluster.WatchTroubles)
	if err := s.awaitRocketMQ(o.Context); err != nil {
		s.stop()
		return nil, errors.Join(err, s.CloseShared(), s.CloseRetained())
	}
	s.cluster.CheckDurability(s.ctx)
	s.cluster.Tasks.Go(s.cluster.WatchDurability)
	s.cluster.Tasks.Go(s.keepAll)
	s.cluster.Tasks.Go(s.consumer.ResumeIndexing)
	s.cluster.Tasks.Go(s.keepBansShared)
	s.cluster.Tasks.Go(func() { s.registry.Renew(s.renewOthers) })
	s.java.Start(o.Context)
	return s, nil
}

// build makes the parts of the store. They know nothing yet. A lower part calls a higher one through a function, since it is made first.
func (s *Store) build() {
	o := &s.opts
	s.cluster = cluster.New(cluster.Options{
		Client: s.client, Log: s.log, Context: s.ctx, Stats: &s.stats.clusterStats, Troubles: o.Troubles, Clock: o.Clock,
		Name: o.Cluster, DefaultTopic: o.DefaultTopic, ProbeTopic: o.Prefix.Sessions(), QueueFailover: o.QueueFailover, RouteInterval: o.RouteInterval, RequireSendOK: o.RequireSendOK,
		SessionExpiry: o.SessionExpiry, BeforeWait: o.BeforeWait,
		QueuesOf: s.queuesOf, RouteChanged: func(topic string) { s.consumer.RouteChanged(topic) },
		ClientTopics:  func() []string { return s.registry.ClientTopics() },
		NamesReserved: func(names map[string]struct{}) { s.registry.DisownTopics(names) },
		Refreshed:     func() { s.registry.Refresh() },
	})
	s.registry = registry.New(registry.Options{
		Cluster: s.cluster, IDs: s.ids, Stats: &s.stats.registryStats, Clock: o.Clock, Prefix: o.Prefix,
		StaticFirstTopics: o.StaticFirstTopics, DefaultTopic: o.DefaultTopic, MaxFirstTopics: o.MaxFirstTopics, QueueFailover: o.QueueFailover, ReplacedBrokers: o.ReplacedBrokers,
		Choose:     func(topic string, qs []*cluster.Queue) *cluster.Queue { return s.java.ChooseQueue(topic, qs) },
		Changed:    func(first string) { s.consumer.RouteChanged(first) },
		Subscribed: func() []string { return s.consumer.Subscribed() },
		Lost:       s.notesLost,
		BusyQueue:  func(b *cluster.Broker) *cluster.Queue { return s.BusyQueue(b) },
	})
	s.logs = queuelog.New(queuelog.Options{
		Cluster: s.cluster, Registry: s.registry, Stats: &s.stats.logStats, QueueFailover: o.QueueFailover,
		LoadNote:  func(q store.Queue) ([]byte, error) { return s.LoadNote(q) },
		SaveNote:  func(q store.Queue, note []byte) { s.SaveNote(q, note) },
		Truncated: func(q *cluster.Queue, at int64) { s.producer.NoteTruncation(q, at) },
	})
	s.producer = produce.New(produce.Options{
		Cluster: s.cluster, Logs: s.logs, Stats: &s.stats.produceStats, IDs: s.ids, Node: s.node, Clock: o.Clock, Monotonic: o.Monotonic,
		QueueFailover: o.QueueFailover, MaxBatchBytes: o.MaxBatchBytes, MaxPendingBytes: o.MaxPendingBytes, RequireSendOK: o.RequireSendOK,
		AddLightQueues: func(e *codec.Encoder, topic string, out codec.Encoded) (codec.Encoded, int) {
			return s.java.AddLightQueues(e, topic, out)
		},
		Place: s.registry.FindPlace, Pulse: func() *pulse.Pulse { return s.Pulse() },
	})
	s.consumer = consume.New(consume.Options{
		Cluster: s.cluster, Registry: s.registry, Logs: s.logs, Stats: &s.stats.consumeStats, Logger: o.Logger, Clock: o.Clock,
		DefaultTopic: o.DefaultTopic, MaxRecentBytes: o.MaxRecentBytes, MaxIndexBytes: o.MaxIndexBytes, NotifiedUpTo: s.producer.NotifiedUpTo,
		IndexRunRecords: o.IndexRunRecords, EachSubscription: s.eachSubscription,
	})
	s.java = java.New(java.Options{
		Settings: o.Java, Cluster: s.cluster, Registry: s.registry, Logs: s.logs, Consumer: s.consumer, Stats: &s.stats.javaStats,
		DefaultTopic: o.DefaultTopic, MaxFirstTopics: o.MaxFirstTopics, RouteInterval: o.RouteInterval, Watch: s.Watch, Unwatch: s.Unwatch,
	})
	s.Keeper = sessions.New(sessions.Options{
		Cluster: s.cluster, Registry: s.registry, Logs: s.logs, Producer: s.producer, Stats: &s.stats.sessionStats, Logger: o.Logger, Clock: o.Clock, Monotonic: o.Monotonic,
		Topic: o.Prefix.Sessions(), Dir: o.Dir, NewLog: s.newNodeLog, Changelog: o.Changelog, QueueFailover: o.QueueFailover, MaxMessageBytes: o.MaxMessageBytes,
		Timers: o.Timers, FinalizeUpgrade: o.FinalizeUpgrade,
	})
}

// renewOthers writes again what is in topics of ours beside the registry.
func (s *Store) renewOthers(due bool) {
	s.logs.RenewNotes(s.ctx)
	s.RenewRetained()
	s.RenewOld(due)
}

// neededTopics lists the topics that this node cannot do without.
func (s *Store) neededTopics() []string {
	topics := append([]string{s.opts.Prefix.Registry(), s.opts.Prefix.Sessions()}, s.opts.StaticFirstTopics...)
	if s.opts.DefaultTopic != "" {
		topics = append(topics, s.opts.DefaultTopic)
	}
	return topics
}

// Accepting says why no publish is taken now; nil while they are.
func (s *Store) Accepting() error {
	if !s.Pulse().Alive() {
		return produce.ErrPaused
	}
	return s.cluster.Accepting()
}

// Promise says what an acknowledged message survives, by the settings that the brokers had when they were last asked; powerLoss only if that is certain.
func (s *Store) Promise() (powerLoss bool, text string) { return s.cluster.Durability() }

// awaitRocketMQ does what needs RocketMQ. What is wrong there stands in the log by itself (Troubles); here is what it keeps from happening.
func (s *Store) awaitRocketMQ(ctx context.Context) error {
	reason, said := "", time.Time{}
	for {
		err := s.tryBegin(ctx)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil || errors.Is(err, store.ErrTopic) && !errors.Is(err, cluster.ErrRefused) && !cluster.IsForbidden(err) { // no waiting helps
			return errors.Join(err, ctx.Err())
		}
		if ago := time.Since(said); ago >= sayAgain || ago >= sayChanged && err.Error() != reason {
			reason, said = err.Error(), time.Now()
			s.opts.Logger.Warn("waiting for RocketMQ", "err", err)
		}
		cluster.Pause(ctx, beginPause)
	}
}

const (
	beginPause = 2 * time.Second
	sayAgain   = time.Minute      // that RocketMQ is waited for
	sayChanged = 10 * time.Second // and the same, when it is for another reason than before
)

func (s *Store) tryBegin(ctx context.Context) error {
	if err := s.registry.Open(ctx); err != nil {
		return err
	}
	if err := s.cluster.CheckAccess(ctx, s.neededTopics()); err != nil {
		return err
	}
	if err := s.java.Open(ctx); err != nil {
		return err
	}
	if err := s.Open(ctx); err != nil {
		return err
	}
	if s.opts.Retained != nil && s.SharedLog() != nil && s.Messages == nil {
		var err error
		if s.Messages, err = s.openRetained(ctx); err != nil {
			return err
		}
	}
	if !s.consumer.HasIndex() && s.opts.MaxIndexBytes > 0 {
		s.consumer.OpenIndex(filepath.Join(s.opts.Dir, "index"))
	}
	for _, first := range s.opts.StaticFirstTopics {
		if _, err := s.Watch(first); err != nil { // for ever
			return fmt.Errorf("follow %s of staticFirstTopics: %w", first, err)
		}
	}
	return nil
}

// openRetained opens the retained messages. They need the sessions to be on RocketMQ.
func (s *Store) openRetained(ctx context.Context) (*retain.Messages, error) {
	o := &s.opts
	return retain.Open(ctx, retain.Options{
		Limits: *o.Retained, Cluster: s.cluster, Registry: s.registry, Logs: s.logs, Producer: s.producer, Stats: &s.stats.retainStats, Logger: o.Logger, Clock: o.Clock,
		Topic: o.Prefix.Retained(), Dir: o.Dir, NewLog: s.newNodeLog, QueueFailover: o.QueueFailover, MaxMessageBytes: o.MaxMessageBytes, MaxPendingBytes: o.MaxPendingBytes / 2,
		FailView: s.FailView, Failed: s.Failed(), Chosen: s.SharedLog().Chosen,
	})
}

// trimEvery is how often the index forgets what is gone from RocketMQ.
const trimEvery = time.Minute

// keepAll does what is done once a second, or seldom.
func (s *Store) keepAll() {
	t := time.NewTicker(time.Second)
	defer t.Stop()
	trim := time.NewTicker(trimEvery)
	defer trim.Stop()
	for {
		select {
		case <-t.C:
			s.consumer.Tidy()
		case <-trim.C:
			s.consumer.TrimIndex()
		case <-s.ctx.Done():
			return
		}
	}
}

// Close is CloseWithin for as long as messages under way may wait: QueueFailover, twice for those that move, and a little for the last request.
func (s *Store) Close() error {
	return s.CloseWithin(2*s.opts.QueueFailover + produce.RequestTimeout + sessions.LeavePatience)
}

// CloseWithin refuses new appends and waits for those under way, writes down how far was read, and closes the changelog. What RocketMQ has not taken when
// patience is over is refused with store.ErrClosed. Idempotent.
func (s *Store) CloseWithin(patience time.Duration) error {
	s.closing.Do(func() {
		until := time.Now().Add(patience)
		leaving := min(sessions.LeavePatience, patience/3) // kept for it: brokers that answer are told, whatever others do
		s.producer.Close(time.Until(until)-leaving, s.Rooms()...)
		s.java.FinishMoves()
		s.Leave(max(leaving, min(sessions.LeavePatience, time.Until(until))))
		s.stop()
		s.closed = errors.Join(s.Keeper.Close(), s.CloseRetained())
	})
	return s.closed
}

// stop ends all goroutines.
func (s *Store) stop() {
	s.consumer.StopFollowing()
	s.cancel()
	s.cluster.Tasks.Wait()
	s.consumer.CloseIndex()
}

// Java returns what is for Java proxies, and for clients that go from one to the other.
func (s *Store) Java() *java.Proxies { return s.java }

// Stats returns the counters, which go on counting.
func (s *Store) Stats() *Stats { return &s.stats }

// IndexBytes returns the size of the topic index on disk.
func (s *Store) IndexBytes() int64 { return s.consumer.IndexBytes() }

// ChangelogStats returns the counters of the sessions' changelog, which go on counting; nil when it is not on RocketMQ.
func (s *Store) ChangelogStats() *changelog.Stats {
	if l := s.SharedLog(); l != nil {
		return l.Stats()
	}
	return nil
}
