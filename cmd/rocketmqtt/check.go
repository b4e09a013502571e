package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
)

type checkCommand struct {
	source
	Client string `placeholder:"ID" help:"With --topic: the client ID to check."`
	User   string `placeholder:"NAME" help:"With --topic: the authenticated user name. Default: an anonymous client."`
	Topic  string `placeholder:"TOPIC" help:"Show what a client may do with this topic or topic filter, and which rule decides."`
}

// surveyTimeout limits the wait for RocketMQ, because RocketMQ may not be running when a
// configuration is checked.
const surveyTimeout = 5 * time.Second

func (c *checkCommand) run(stdout, stderr io.Writer) (code int) {
	cfg, report, err := c.load()
	if c.Topic != "" || c.Client != "" || c.User != "" {
		return c.explain(cfg, err, stdout, stderr)
	}
	werr := report.Write(stdout)
	if werr == nil && err == nil && len(report.JavaDifferences) > 0 && cfg.Store.Type == config.StoreRocketMQ {
		werr = writeSurvey(stdout, cfg)
	}
	if werr == nil && err == nil && cfg.Store.Type == config.StoreRocketMQ {
		werr = writeRetention(stdout, cfg)
	}
	if werr != nil {
		printError(stderr, werr)
		return exitFailed
	}
	if err != nil {
		printError(stderr, err)
		return exitUsage
	}
	return exitOK
}

// explain prints what the client may do with the topic. err is the error from loading the
// configuration, if any.
func (c *checkCommand) explain(cfg *config.Config, err error, stdout, stderr io.Writer) (code int) {
	var lines []string
	switch {
	case err != nil:
	case c.Topic == "":
		err = errors.New("--client and --user require --topic")
	default:
		lines, err = node.ExplainPermissions(cfg, c.Client, c.User, c.Topic)
	}
	if err != nil {
		printError(stderr, err)
		return exitUsage
	}
	if _, err := fmt.Fprintln(stdout, strings.Join(lines, "\n")); err != nil {
		printError(stderr, err)
		return exitFailed
	}
	return exitOK
}

// writeSurvey prints what a migration from the Java proxies would involve.
func writeSurvey(w io.Writer, cfg *config.Config) error {
	ctx, cancel := context.WithTimeout(context.Background(), surveyTimeout)
	defer cancel()
	lines, err := node.SurveyJava(ctx, cfg)
	if err != nil {
		lines = []string{fmt.Sprintf("failed to query RocketMQ: %v", err)}
	}
	_, err = fmt.Fprintf(w, "\nMigration from the Java proxies, based on the current state of RocketMQ at %s:\n  %s\n",
		strings.Join(cfg.RocketMQ.NameServers, ";"), strings.Join(lines, "\n  "))
	return err
}

// writeRetention warns if sessions can outlive their messages on RocketMQ.
func writeRetention(w io.Writer, cfg *config.Config) error {
	const timeout = 2 * time.Second // short, because RocketMQ may not be running
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	for _, f := range node.ExamineRetention(ctx, cfg) {
		if _, err := fmt.Fprintf(w, "\nWarning: %s\n  %s\n", f.Text, f.Hint); err != nil {
			return err
		}
	}
	return nil
}
