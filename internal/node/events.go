package node

import (
	"context"
	"fmt"
	"os"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/events"
)

// openEvents begins to write messages about clients, where that is wanted.
func (p *Node) openEvents() error {
	first := p.cfg.Topics.ClientEvents
	switch {
	case first == "":
		return nil
	case topic.Reserved(first):
		return fmt.Errorf("clientEventTopic=%s is a topic of RocketMQ's own or of this broker's; choose another name", first)
	}
	p.events = events.New(events.Options{Store: p.store, Topic: first, Node: nodeName(p.cfg.Cluster.LocalAddress), Log: p.log})
	return nil
}

// onClientEvent is told what happens to clients.
func (p *Node) onClientEvent(e *session.Event) {
	p.console.history.OnEvent(e)
	if p.events != nil {
		p.events.Tell(e)
	}
}

// closeEvents hands the store what is left to tell of clients, until ctx ends. What is dropped then is no failure of the stop.
func (p *Node) closeEvents(ctx context.Context) {
	if p.events == nil {
		return
	}
	if err := p.events.Close(ctx); err != nil {
		p.log.Warn("client events are dropped", "error", err)
	}
}

// nodeName is the label of this node, or the name of its host: events come from several nodes, and have to say from which.
func nodeName(label string) string {
	if label != "" {
		return label
	}
	host, err := os.Hostname()
	if err != nil {
		return "unknown"
	}
	return host
}
