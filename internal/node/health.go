package node

import (
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// addProblemSources connects the components whose problems are computed on demand. They must all
// have started. The RocketMQ store and package admin add their own sources.
func (n *Node) addProblemSources() {
	t := n.problems
	t.AddSource(health.Memory, n.memoryProblems)
	t.AddSource(health.Ports, n.server.Problems)
	t.AddSource(health.Clients, n.server.ClientProblems)
	t.AddSource(health.Bridges, n.consumers.Problems)
	t.AddSource(health.Users, n.usersProblems)
	t.AddSource(health.Certificates, n.certificates.problems)
	t.AddSource(health.Configuration, n.configurationProblems)
	if n.embedded != nil {
		t.AddSource(health.Disk, n.diskProblems)
		t.AddSource(health.Damage, n.embedded.Damage().Problems)
	}
}

func (n *Node) configurationProblems() (all []health.Problem) {
	if keys := n.auth.keySet; keys != nil {
		if err := keys.Err(); err != nil {
			all = append(all, health.TokenKeysUnavailable.New("failed to fetch jwtKeysUrl").WithCause(err.Error()))
		}
	}
	if n.embedded != nil && n.cfg.Store.Persistence && findLaterSave(n.cfg) != "" {
		all = append(all, health.MosquittoDatabaseChanged.New("mosquitto's database has changed since the store imported it"))
	}
	if last := n.control.ReloadError; last != nil {
		if err := last.Load(); err != nil && *err != nil {
			p := health.ConfigurationNotReloaded.New("the configuration is invalid, so the previous one is still in effect")
			all = append(all, p.WithCause(strings.ReplaceAll((*err).Error(), "\n", " ")))
		}
	}
	return all
}

func (n *Node) diskProblems() []health.Problem {
	if p := n.slowDisk(); p != nil && !p.Critical { // checkReadiness reports the critical one
		return []health.Problem{*p}
	}
	return nil
}

func (n *Node) slowDisk() *health.Problem {
	if n.embedded == nil {
		return nil
	}
	return n.embedded.SlowDisk()
}

// warnings returns the lines that follow "ok" in the response of /readyz.
func (n *Node) warnings() []string { return health.Lines(n.problems.Public()) }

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
