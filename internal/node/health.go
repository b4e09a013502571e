package node

import (
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/certs"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// The names of the problems that reloads raise and clear.
const (
	fileNotReloaded = "FileNotReloaded"
	restartRequired = "RestartRequired"
)

// problems returns the problems of the node's components, for the console, the API and doctor.
// Package admin adds those that it derives from metrics and client events.
func (n *Node) problems() []health.Problem {
	all := append(n.publicProblems(), n.status.problems.List()...)
	all = slices.Concat(all, n.bridgeProblems(), n.usersProblems(), certs.Problems(n.certificates.list(), time.Now()))
	if n.started.Load() && n.embedded != nil {
		all = append(all, n.embedded.Damage().Problems()...)
	}
	for _, risk := range n.cfg.Risks {
		all = append(all, health.ParseLine("InsecureConfiguration", risk))
	}
	if keys := n.auth.keySet; keys != nil {
		if err := keys.Err(); err != nil {
			all = append(all, health.Problem{
				Name: "TokenKeysUnavailable", Text: "failed to fetch jwtKeysUrl: " + err.Error(),
				Hint: "check the URL and the provider; until a fetch succeeds, keys that the provider has withdrawn remain valid",
			})
		}
	}
	if last := n.control.ReloadError; last != nil {
		if err := last.Load(); err != nil && *err != nil {
			all = append(all, health.Problem{
				Name: "ConfigurationNotReloaded", Hint: "fix it and send SIGHUP again, because the node would not start with it",
				Text: "the configuration is invalid, so the previous one is still in effect: " + strings.ReplaceAll((*err).Error(),
					"\n", " "),
			})
		}
	}
	return all
}

// publicProblems returns the problems that the unauthenticated /readyz endpoint may reveal.
func (n *Node) publicProblems() []health.Problem {
	all := slices.Concat(n.troubles.List(), n.memoryProblems(), n.late.problems.List())
	if n.started.Load() {
		for _, line := range n.server.Warnings() {
			all = append(all, health.ParseLine("OpenFileLimitLow", line))
		}
		if p := n.slowDisk(); p != nil && !p.Critical { // checkReadiness reports the critical one
			all = append(all, *p)
		}
	}
	return all
}

func (n *Node) slowDisk() *health.Problem {
	if n.embedded == nil {
		return nil
	}
	return n.embedded.SlowDisk()
}

// warnings returns the lines that follow "ok" in the response of /readyz.
func (n *Node) warnings() (lines []string) {
	for _, p := range n.publicProblems() {
		lines = append(lines, p.Line())
	}
	return lines
}

// ConsoleOffHint says how to turn the console on.
const ConsoleOffHint = "set consolePassword or consoleUsers, and consolePort if its default is taken; see docs/operate/console.md"

// ConsoleOffReason returns why the console is off although the operator did not turn it off.
func ConsoleOffReason(settings []config.Value) (reason string, off bool) {
	for _, v := range settings {
		if v.Key == "consolePort" && v.Value == config.Off.String() {
			return strings.CutPrefix(v.Source, "default: ")
		}
	}
	return "", false
}

func (n *Node) logConsoleOff() {
	if reason, off := ConsoleOffReason(n.cfg.Settings); off {
		n.log.Info("the console is off", "reason", reason, "hint", ConsoleOffHint)
	}
}
