package node

import (
	"context"
	"errors"
	"time"
)

// lastMoment is for connections that waited for a store which is closed by now.
const lastMoment = time.Second

// Stop ends what runs, or has begun to, in this order:
//
//  1. Nothing new is accepted. Clients are sent away (0x8B), over drainTime: each is told when the end of its session is written.
//  2. What is queued for them is written, and the ends that took too long.
//  3. What is to be told of them is handed to the store.
//  4. The store is closed: RocketMQ's waits for the messages under way, and closes the changelog of sessions.
//  5. The connections to RocketMQ.
//  6. Metrics and health: until now they say that the broker stops.
//
// While RocketMQ is away, connections wait for it in the first steps. They end when the store is closed, in time: nothing is lost by it, since what they wait for was
// acknowledged to nobody, and other nodes find out by themselves that this one is gone.
func (p *Node) Stop() error {
	until := time.Now().Add(p.cfg.Shutdown.DrainTime + p.cfg.Shutdown.Timeout)
	ctx, cancel := context.WithDeadline(context.Background(), until)
	defer cancel()
	early, cancelEarly := context.WithTimeout(ctx, p.cfg.Shutdown.DrainTime+p.cfg.Shutdown.Timeout*2/3) // the store gets the rest
	defer cancelEarly()
	p.leaveConsole()
	left := p.closeClients(early)
	p.closeEvents(early)
	closed := p.closeStore(time.Until(until))
	if p.client != nil {
		p.client.Close()
	}
	if p.logins != nil {
		p.logins.close()
	}
	if p.bans != nil {
		closed = errors.Join(closed, p.bans.Close())
	}
	if p.judge != nil {
		p.judge.Close()
	}
	if p.events != nil {
		p.events.Wait()
	}
	if p.following != nil {
		p.following.close()
	}
	if left != nil && p.server != nil {
		left = p.awaitConnections()
	}
	errs := []error{left, closed, p.closeConsole(ctx)}
	if p.exporter != nil {
		errs = append(errs, p.exporter.Shutdown(ctx))
	}
	return errors.Join(errs...)
}

// closeClients ends the connections and their sessions. An error: some are left, or what there is to write of them.
func (p *Node) closeClients(ctx context.Context) error {
	var errs []error
	if p.server != nil {
		errs = append(errs, p.server.Shutdown(ctx))
	}
	if p.sessions != nil {
		errs = append(errs, p.sessions.Close(ctx))
	}
	return errors.Join(errs...)
}

// awaitConnections waits for connections that had to wait for the store.
func (p *Node) awaitConnections() error {
	p.log.Warn("connections ended while they waited for the store", "hint", "clients publish again what was not acknowledged")
	ctx, cancel := context.WithTimeout(context.Background(), lastMoment)
	defer cancel()
	return p.server.Shutdown(ctx)
}
