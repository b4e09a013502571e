package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/server"
)

// ready describes the broker in one log line, for people and for scripts that wait for it.
func (p *Node) ready() []any {
	var args []any
	for _, k := range []server.Kind{server.TCP, server.TLS, server.WS, server.WSS} {
		if a := p.addrs[k]; a != nil {
			args = append(args, string(k), a.String())
		}
	}
	if p.metrics != nil {
		args = append(args, "metrics", p.metrics.String())
		if p.cfg.HealthIsHidden() {
			args = append(args, "hint", "clients may come from elsewhere, questions about health may not: exporterAddress=* lets them")
		}
	}
	if p.console.addr != nil {
		args = append(args, "console", "http://"+p.console.addr.String())
	}
	if p.rocketmq != nil {
		args = append(args, "namesrv", strings.Join(p.cfg.RocketMQ.NameServers, ";"), "systemTopicPrefix", p.cfg.Cluster.SystemTopicPrefix)
	}
	_, promise := p.describeDurability()
	return append(args, "data", p.cfg.Store.DataDir, "sessions", p.store.CountSessions(), "promise", promise)
}

// describeDurability says whether an acknowledged message survives a power loss, and, in words, what it survives.
func (p *Node) describeDurability() (powerLoss bool, text string) {
	switch {
	case p.rocketmq != nil:
		return p.rocketmq.Promise()
	case p.cfg.Store.SyncFlush:
		return true, "acknowledged messages survive a power loss (SYNC_FLUSH)"
	}
	return false, "acknowledged messages survive a crash of this process, not a power loss (ASYNC_FLUSH)"
}

// alive says why the process should be replaced; nil while it should not.
func (p *Node) alive() error {
	if !p.complete.Load() {
		return nil
	}
	return p.store.Err()
}

// isReady says why no client should come now; nil while they should.
func (p *Node) isReady() error {
	if !p.complete.Load() {
		return p.starting()
	}
	if err := p.server.Ready(); err != nil {
		return err
	}
	if err := p.store.Accepting(); err != nil {
		return fmt.Errorf("no messages are taken: %w", err)
	}
	return nil
}

// warnings says what an operator should put right though clients are served.
func (p *Node) warnings() []string {
	all := p.troubles.Lines()
	if p.complete.Load() {
		all = append(all, p.server.Warnings()...)
	}
	return all
}

const askTime = 2 * time.Second // for a question to the name servers

// starting says what the start waits for. When nothing is known to be wrong yet, it asks the name servers itself.
func (p *Node) starting() error {
	if p.client == nil {
		return errors.New("starting: the store is being opened")
	}
	if wrong := p.troubles.Lines(); len(wrong) > 0 {
		return fmt.Errorf("starting: waiting for RocketMQ: %s", strings.Join(wrong, "\n"))
	}
	ctx, cancel := context.WithTimeout(context.Background(), askTime)
	defer cancel()
	if _, err := p.client.ClusterInfo(ctx); err != nil {
		return fmt.Errorf("starting: waiting for RocketMQ: %w", err)
	}
	return errors.New("starting: the name servers of RocketMQ answer; the log says what else is waited for")
}
