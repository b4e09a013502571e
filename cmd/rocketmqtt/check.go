package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/doctor"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
)

type checkCommand struct {
	source
	brokerFlags
	Summary bool `help:"Print only the keys that are set, and the summary."`

	Save   string `placeholder:"DIR" help:"With a mosquitto.conf: write its translation to connect.conf and service.conf in this directory."`
	Client string `placeholder:"ID" help:"With --topic: the client ID to check."`
	User   string `placeholder:"NAME" help:"With --topic: the authenticated user name. Default: an anonymous client."`
	Topic  string `placeholder:"TOPIC" help:"Show what a client may do with this topic or topic filter, and which rule decides."`

	Listener string `placeholder:"NAME" help:"With --topic: the listener to check, such as tcp. Default: all of them."`
}

// surveyTimeout limits the wait for RocketMQ, because RocketMQ may not be running when a
// configuration is checked.
const surveyTimeout = 5 * time.Second

func (c *checkCommand) run(stdout, stderr io.Writer) (code int) {
	if c.Conf != "" || (len(c.Port) == 0 && !c.Verbose && !c.Quiet) {
		named := c.DataDir
		c.selectFiles(toCheck, stderr)
		c.DataDir = named // check an edited dataDir, whatever a running broker uses
	}
	l, err := c.loadWith(c.brokerFlags)
	cfg, report := l.cfg, l.report
	if err == nil {
		report.Warnings = append(report.Warnings, doctor.CertificateWarnings(cfg)...)
	}
	if c.Topic != "" || c.Client != "" || c.User != "" || c.Listener != "" {
		printWarnings(stderr, report)
		return c.explain(cfg, err, stdout, stderr)
	}
	if err == nil {
		err = node.CheckDataDir(cfg)
	}
	if l.translation != nil {
		return c.translate(l, err, stdout, stderr)
	}
	if c.Save != "" {
		printWarnings(stderr, report)
		printError(stderr, cmp.Or(err, errors.New("--save requires --conf with a mosquitto.conf")))
		return exitUsage
	}
	if c.Summary {
		report.OmitDefaults()
	}
	werr := report.Write(stdout)
	if werr == nil && err == nil && !c.Summary && onTerminal(stdout) {
		_, werr = io.WriteString(stdout, "\nTo see only this summary and the keys that you have set, add --summary.\n")
	}
	if werr == nil && err == nil && len(report.JavaDifferences) > 0 && cfg.Store.Type == config.StoreRocketMQ {
		werr = writeSurvey(stdout, cfg)
	}
	if werr == nil && err == nil && cfg.Store.Type == config.StoreRocketMQ {
		werr = writeRocketMQWarnings(stdout, cfg)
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

// printWarnings is for a command that does not print the whole report.
func printWarnings(stderr io.Writer, report *config.Report) {
	for _, w := range report.Warnings {
		printError(stderr, errors.New("warning: "+w))
	}
}

// translate prints the translation of a mosquitto.conf, and saves it if --save is set. err is the
// error from loading the configuration, if any.
func (c *checkCommand) translate(l loaded, err error, stdout, stderr io.Writer) (code int) {
	werr := writeTranslation(stdout, l)
	if err != nil {
		printError(stderr, err)
		return exitUsage
	}
	if werr == nil && l.cfg.Store.Type == config.StoreRocketMQ {
		werr = writeRocketMQWarnings(stderr, l.cfg) // the output has to stay a valid conf file
	}
	if werr == nil && c.Save != "" {
		werr = saveTranslation(c.Save, l.translation)
	}
	if werr != nil {
		printError(stderr, werr)
		return exitFailed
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
		err = errors.New("--listener, --client and --user require --topic")
	default:
		lines, err = node.ExplainPermissions(cfg, c.Listener, c.Client, c.User, c.Topic)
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
	lines, err := doctor.SurveyJava(ctx, cfg)
	if err != nil {
		lines = []string{fmt.Sprintf("failed to query RocketMQ: %v", err)}
	}
	_, err = fmt.Fprintf(w, "\nMigration from the Java proxies, based on the current state of RocketMQ at %s:\n  %s\n",
		strings.Join(cfg.RocketMQ.NameServers, ";"), strings.Join(lines, "\n  "))
	return err
}

// writeRocketMQWarnings warns if clients can get no topic on RocketMQ.
func writeRocketMQWarnings(w io.Writer, cfg *config.Config) error {
	const timeout = 2 * time.Second // short, because RocketMQ may not be running
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	for _, f := range doctor.ExamineStorage(ctx, cfg) {
		if _, err := fmt.Fprintf(w, "\nWarning: %s\n  %s\n", f.Text, f.Hint); err != nil {
			return err
		}
	}
	return nil
}
