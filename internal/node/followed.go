package node

import (
	"context"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/trace"
)

// following is what notes the stations of messages, and whom it tells.
type following struct {
	*trace.Follower
	end    context.CancelFunc
	sender sync.WaitGroup // of spans
}

func (p *Node) openFollowing() {
	ctx, end := context.WithCancel(context.Background())
	f := &following{end: end}
	tell := p.logStep
	if p.cfg.Log.TraceEndpoint != "" {
		spans := trace.NewSpans(p.cfg.Log.TraceEndpoint, nodeName(p.cfg.Cluster.LocalAddress), func(err error) {
			p.log.Warn("the collector does not take spans of followed messages", "err", err, "key", "otlpEndpoint")
		})
		f.sender.Go(func() { spans.Run(ctx) })
		tell = func(s *trace.Step) {
			p.logStep(s)
			spans.Tell(s)
		}
	}
	f.Follower = trace.New(time.Now, tell)
	p.following = f
}

func (f *following) close() {
	f.end()
	f.sender.Wait()
}

// logStep writes a line for a station of a message that somebody follows.
func (p *Node) logStep(s *trace.Step) {
	args := []any{"station", string(s.Station), "client", s.Client, "qos", s.QoS}
	if s.Topic != "" {
		args = append(args, "topic", s.Topic)
	}
	if s.At.Offset >= 0 {
		args = append(args, "queue", uint64(s.At.Queue), "offset", s.At.Offset)
	}
	if s.Detail != "" {
		args = append(args, "detail", s.Detail)
	}
	p.log.Info("message followed", args...)
}
