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
	Client string `placeholder:"ID" help:"With --topic: the client id that is asked about."`
	User   string `placeholder:"NAME" help:"With --topic: the user name that the client has logged in with; without it, nobody has."`
	Topic  string `placeholder:"TOPIC" help:"Say what a client may do with this topic or topic filter, and which rule says so."`
}

// surveyPatience is for RocketMQ, which need not run when a configuration is checked.
const surveyPatience = 5 * time.Second

func (c *checkCommand) run(stdout, stderr io.Writer) (code int) {
	cfg, report, err := c.load()
	if c.Topic != "" || c.Client != "" || c.User != "" {
		return c.explain(cfg, err, stdout, stderr)
	}
	werr := report.Write(stdout)
	if werr == nil && err == nil && len(report.Differs) > 0 && cfg.Store.Type == config.StoreRocketMQ {
		werr = writeSurvey(stdout, cfg)
	}
	if werr == nil && err == nil && cfg.Store.Type == config.StoreRocketMQ {
		werr = writeRetention(stdout, cfg)
	}
	if werr != nil {
		complain(stderr, werr)
		return exitFailed
	}
	if err != nil {
		complain(stderr, err)
		return exitUsage
	}
	return exitStopped
}

// explain says what the client may do. wrong is what is wrong with the configuration.
func (c *checkCommand) explain(cfg *config.Config, wrong error, stdout, stderr io.Writer) (code int) {
	var lines []string
	switch {
	case wrong != nil:
	case c.Topic == "":
		wrong = errors.New("--client and --user need a --topic to ask about")
	default:
		lines, wrong = node.ExplainPermissions(cfg, c.Client, c.User, c.Topic)
	}
	if wrong != nil {
		complain(stderr, wrong)
		return exitUsage
	}
	if _, err := fmt.Fprintln(stdout, strings.Join(lines, "\n")); err != nil {
		complain(stderr, err)
		return exitFailed
	}
	return exitStopped
}

// writeSurvey prints what a switch from Java proxies would meet.
func writeSurvey(w io.Writer, cfg *config.Config) error {
	ctx, cancel := context.WithTimeout(context.Background(), surveyPatience)
	defer cancel()
	lines, err := node.SurveyJava(ctx, cfg)
	if err != nil {
		lines = []string{fmt.Sprintf("RocketMQ could not be asked: %v", err)}
	}
	_, err = fmt.Fprintf(w, "\nWhat a switch from the Java proxies meets now, as RocketMQ at %s says:\n  %s\n", strings.Join(cfg.RocketMQ.NameServers, ";"), strings.Join(lines, "\n  "))
	return err
}

// writeRetention warns if sessions can outlive their messages on RocketMQ.
func writeRetention(w io.Writer, cfg *config.Config) error {
	const timeout = 2 * time.Second // RocketMQ need not be running
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	for _, f := range node.ExamineRetention(ctx, cfg) {
		if _, err := fmt.Fprintf(w, "\nWarning: %s\n  %s\n", f.Text, f.Hint); err != nil {
			return err
		}
	}
	return nil
}
