package node

import (
	"context"
	"errors"
	"time"
)

// finalWait is how long to wait, after closing the store, for the connections that were blocked on
// it.
const finalWait = time.Second

// Stop shuts down every component that has started, in this order:
//
//  1. The bridges stop, and the listeners stop accepting connections. Clients are disconnected with
//     0x8B over the course of drainTime, each after the end of its session has been written.
//  2. Data queued for the clients is flushed, and session ends that took too long are written.
//  3. The remaining client events are passed to the store, and the node stops answering its peers.
//  4. The store is closed. On RocketMQ, it waits for messages in flight and closes the session log.
//  5. The connections to RocketMQ are closed.
//  6. The metrics port is closed. Until then, health checks report that the broker is stopping.
//
// If RocketMQ is unavailable, connections block on it during the first steps. Closing the store
// releases them before the deadline. This loses nothing, because the writes that they were waiting
// for were never acknowledged, and the other nodes detect on their own that this node is gone.
func (n *Node) Stop() error {
	defer n.abandonSwap()
	return errors.Join(n.stopServing(), n.closePorts())
}

// stopServing runs all steps of Stop but the last.
func (n *Node) stopServing() error {
	c := n.latestConfig()
	until := time.Now().Add(c.Shutdown.DrainTime + c.Shutdown.Timeout)
	var forStore time.Duration
	if n.rocketmq != nil { // the embedded store closes without a timeout
		forStore = c.Shutdown.Timeout / 3
	}
	early, cancelEarly := context.WithDeadline(context.Background(), until.Add(-forStore))
	defer cancelEarly()
	n.late.close()
	n.deactivateConsole()
	if n.stopRenewals != nil {
		n.stopRenewals()
	}
	n.consumers.Stop(early)
	n.program.stop(early)
	clientsErr := n.closeClients(early)
	n.closeEvents(early)
	n.leaveCluster(early)
	closed := n.closeStore(time.Until(until))
	if n.client != nil {
		n.client.Close()
	}
	if n.auth != nil {
		n.auth.close()
	}
	if n.bans != nil {
		closed = errors.Join(closed, n.bans.Close())
	}
	if n.users != nil {
		closed = errors.Join(closed, n.users.Close())
	}
	if n.authorizer != nil {
		n.authorizer.Close()
	}
	if n.events != nil {
		n.events.Wait()
	}
	if n.tracing != nil {
		n.tracing.close()
	}
	if clientsErr != nil && n.server != nil {
		clientsErr = n.awaitConnections()
	}
	return errors.Join(clientsErr, closed)
}

func (n *Node) closePorts() error {
	ctx := context.Background() // each server has a timeout of its own
	errs := []error{n.closeConsole(ctx), n.dataDir.close()}
	if n.exporter != nil {
		errs = append(errs, n.exporter.Shutdown(ctx))
	}
	return errors.Join(errs...)
}

// closeClients closes the connections and their sessions. It returns an error if connections remain
// or their session state was not written in time.
func (n *Node) closeClients(ctx context.Context) error {
	var errs []error
	if n.server != nil {
		errs = append(errs, n.server.Shutdown(ctx))
	}
	if n.sessions != nil {
		errs = append(errs, n.sessions.Close(ctx))
	}
	return errors.Join(errs...)
}

// awaitConnections waits for the connections that were blocked on the store.
func (n *Node) awaitConnections() error {
	n.log.Warn("closed connections that were still waiting for the store", "hint", "clients will resend unacknowledged messages")
	ctx, cancel := context.WithTimeout(context.Background(), finalWait)
	defer cancel()
	return n.server.Shutdown(ctx)
}
