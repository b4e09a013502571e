package node

import (
	"maps"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/agreement"
)

// sharedSettings holds the settings that a node of a cluster compares with the other nodes.
type sharedSettings struct {
	rules   map[string]string // digests by aclFile key; used only by the goroutine of Run
	current atomic.Pointer[admin.SharedSettings]
}

func (s *sharedSettings) get() admin.SharedSettings { return *s.current.Load() }

// shareRules records the rules that have taken effect on some listeners; see policyName.
func (n *Node) shareRules(rules *acl.Rules, listeners []string) {
	if n.cfg.Store.Type != config.StoreRocketMQ {
		return
	}

	s, digest := &n.settings.shared, "rules "+rules.Digest()
	if s.rules == nil {
		s.rules = map[string]string{}
	}
	for _, name := range listeners {
		key := "aclFile"
		if name != "" {
			key = "listener." + name + ".aclFile"
		}
		s.rules[key] = digest
	}
	n.shareSettings()
}

// shareSettings offers the settings that are now in effect to the other nodes.
func (n *Node) shareSettings() {
	if n.cfg.Store.Type != config.StoreRocketMQ {
		return
	}

	s, latest := &n.settings.shared, n.latestConfig()
	values := config.SharedValues(n.cfg, latest)
	maps.Copy(values, s.rules)
	s.current.Store(&admin.SharedSettings{
		Settings: agreement.NewSettings(values, n.auth.principals...),
		Required: n.cfg.KeysNeedingSupport(), DrainTime: latest.Shutdown.DrainTime,
	})
	if a := n.console.active.Load(); a != nil {
		a.Cluster().SettingsChanged()
	}
}
