package main

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
)

// minRebuildInterval keeps a failing disk from causing an endless series of rebuilds.
const minRebuildInterval = time.Hour

// runNode runs a node like node.Run. If the node finds its view damaged, runNode starts it again,
// because startup rebuilds the view and there may be no supervisor to restart the process.
func (s *serveCommand) runNode(ctx context.Context, cfg *config.Config, log *slog.Logger, control node.Control) error {
	control.RebuildView, control.Repair = s.RebuildView, s.Repair
	var rebuilt time.Time
	for {
		err := node.Run(ctx, cfg, log, control)
		if !node.IsViewDamage(cfg, err) || ctx.Err() != nil || time.Since(rebuilt) < minRebuildInterval {
			return err
		}
		// The configuration may have been reloaded since startup.
		next, loadErr := s.loadWith(s.brokerFlags)
		if loadErr != nil {
			return errors.Join(err, loadErr)
		}
		log.Info("restarting the node to rebuild its view")
		// The flag accepts the loss that the operator knew about, and no later one.
		cfg, control.RebuildView, rebuilt = next.cfg.Succeeding(cfg), false, time.Now()
		control.Repair = false
	}
}
