package node

import (
	"cmp"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// settings holds the values that are in effect. A reload applies only some of its changes, so they
// can be a mix of several configurations.
type settings struct {
	values []config.Value // used only by the goroutine of Run
	shown  atomic.Pointer[[]admin.Setting]
	shared sharedSettings
}

func (s *settings) list() []admin.Setting { return *s.shown.Load() }

func (s *settings) set(values []config.Value, needRestart []string) {
	shown := make([]admin.Setting, len(values))
	for i, v := range values {
		shown[i] = admin.Setting{Key: v.Key, Value: v.Value, Source: v.Source, RestartRequired: slices.Contains(needRestart, v.Key)}
	}
	s.values = values
	s.shown.Store(&shown)
}

// latestConfig returns the last valid configuration. Only its reloadable keys are in effect.
func (n *Node) latestConfig() *config.Config { return cmp.Or(n.reloaded.Load(), n.cfg) }

// updateSettings records the result of a reload.
func (n *Node) updateSettings(next *config.Config) {
	groups, staleTLS := accessKeyGroups(), n.staleTLSKeys(next)
	groupOf := func(key string) int {
		return slices.IndexFunc(groups, func(g accessKeyGroup) bool { return g.has(key) })
	}
	// Changed compares with startup, which is wrong for access keys that a reload has applied.
	pending := slices.DeleteFunc(config.Changed(n.cfg, next), func(key string) bool { return groupOf(key) >= 0 })
	for _, key := range changedValues(n.settings.values, next.Settings) {
		isAddedOrRemoved := slices.Contains(pending, sectionOf(key))
		if i := groupOf(key); isAddedOrRemoved || slices.Contains(staleTLS, key) ||
			(i >= 0 && !n.isAccessKeyApplied(key, groups[i], next)) {
			pending = append(pending, key)
		}
	}
	isPending := func(key string) bool { return slices.Contains(pending, key) }
	n.settings.set(config.MergeValues(n.settings.values, next.Settings, isPending), pending)
}

// changedValues returns the keys that have different values, or are in only one of the lists.
func changedValues(old, next []config.Value) (keys []string) {
	before := map[string]string{}
	for _, v := range old {
		before[v.Key] = v.Value
	}
	for _, v := range next {
		if was, ok := before[v.Key]; !ok || was != v.Value {
			keys = append(keys, v.Key)
		}
		delete(before, v.Key)
	}
	for key := range before {
		keys = append(keys, key)
	}
	return keys
}

// sectionOf returns listener.NAME for a key such as listener.NAME.port, and "" for a global key.
func sectionOf(key string) string { return key[:max(strings.LastIndexByte(key, '.'), 0)] }

// isAccessKeyApplied reports whether all listeners that depend on a key run as next says.
func (n *Node) isAccessKeyApplied(key string, group accessKeyGroup, next *config.Config) bool {
	for _, l := range n.cfg.AllListeners() {
		a, want := n.auth.access[l.Name], next.Listener(l.Name)
		if want != nil && group.same(&a.Listener, want) {
			continue
		}
		if dependsOn(l, key, group.field, n.settings.values) || dependsOn(l, key, group.field, next.Settings) {
			return false
		}
	}
	return true
}

// dependsOn reports whether an access key is the listener's own, or is a global one that the
// listener does not override. field names the key's group.
func dependsOn(l *config.Listener, key, field string, values []config.Value) bool {
	own := "listener." + l.Name
	if sectionOf(key) != "" || strings.HasPrefix(key, "mqtt") {
		return sectionOf(key) == own || key == l.Key(field)
	}
	return !slices.ContainsFunc(values, func(v config.Value) bool {
		return v.Key == own+"."+key && !strings.HasPrefix(v.Source, "default")
	})
}

// staleTLSKeys returns the reloadable TLS keys that reloadFiles has not taken from next, because
// next turns their listener off, or turns its encryption on or off.
func (n *Node) staleTLSKeys(next *config.Config) (keys []string) {
	renewed := map[*identity]bool{}
	for _, l := range next.AllListeners() {
		if id := n.auth.identityOf(l); id != nil && l.TLS.Enabled {
			renewed[id] = true
		}
	}
	for _, l := range n.cfg.AllListeners() {
		if renewed[n.auth.identityOf(l)] {
			continue
		}
		for field := range strings.FieldsSeq("certFile keyFile caFile caDir caForChainOnly requireCertificate tlsMinVersion ciphers") {
			keys = append(keys, l.Key(field))
		}
	}
	return keys
}

// keyDescriptions returns a function that says what a configuration key does.
func keyDescriptions() func(key string) string {
	find := config.Declarations()
	return func(key string) string {
		if k := find(key); k != nil {
			return k.Doc
		}
		return ""
	}
}
