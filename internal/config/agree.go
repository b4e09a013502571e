package config

import (
	"cmp"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/bridge"
)

// mustAgree marks a key that needs the same value on all nodes of a cluster, because it governs the
// state that they share, the meaning of a topic, or who may connect and use a topic. A difference
// is a problem until someone removes it, so do not mark a key that only concerns a node's machine
// or its capacity. The value is sent to the other nodes, so it must not be a secret.
//
// Nodes of different releases compare these values as text, so their format must not change.
func mustAgree(k *Key) { k.MustAgree = true }

// mustAgreeAs is like mustAgree, but compares the result of form. That function receives the
// formatted value, and removes the parts that have no meaning or may be secret.
func mustAgreeAs(form func(string) string) option {
	return func(k *Key) { k.MustAgree, k.comparedForm = true, form }
}

// mustBeSupported is like mustAgree, for a rule that holds only if every node enforces it. Unless
// the key has its default, a node whose release lacks the key differs too. The key must not be
// reloadable, and every node that knows it must compare it.
func mustBeSupported(k *Key) { k.MustAgree, k.needsSupport = true, true }

// defaultChangedIn marks a key that must agree, and whose default changed in the given release. It
// is not compared with earlier releases, or every rolling upgrade would report a difference that no
// operator has caused. Those releases compare it too, so it travels under another name.
func defaultChangedIn(release string) option { return func(k *Key) { k.newDefaultIn = release } }

// KeysNeedingSupport returns the keys that all other nodes must know; see mustBeSupported.
func (c *Config) KeysNeedingSupport() (names []string) {
	for _, k := range Keys() {
		if !k.needsSupport {
			continue
		}
		var defaults Config
		_ = k.set(&defaults, k.Default) // a default is valid
		if k.get(c) != k.get(&defaults) {
			names = append(names, k.Name)
		}
	}
	return names
}

// comparedIf exempts the nodes on which a key that must agree does not matter.
func comparedIf(matters func(*Config) bool) option { return func(k *Key) { k.isCompared = matters } }

func hasMetaModule(c *Config) bool { return c.Meta.Enabled }

func hasP2P(c *Config) bool { return c.Topics.P2P }

func hasPredefinedListener(c *Config) bool {
	return slices.ContainsFunc(c.AllListeners(), (*Listener).IsPredefined)
}

// comparedIfPredefined exempts the nodes on which no predefined listener uses a key.
func comparedIfPredefined(uses func(*Listener) bool) option {
	return comparedIf(func(c *Config) bool {
		return slices.ContainsFunc(c.AllListeners(), func(l *Listener) bool { return l.IsPredefined() && uses(l) })
	})
}

// comparedIfEnabled exempts the nodes on which a named listener is off.
func comparedIfEnabled(name string) option {
	return comparedIf(func(c *Config) bool { return c.Listener(name) != nil })
}

func usesTLS(l *Listener) bool { return l.TLS.Enabled }

func usesTokens(l *Listener) bool { return slices.Contains(l.Methods, auth.LoginToken) }

// SharedValues returns the values that must agree, by key, for a node that started with one
// configuration and has last reloaded another. The values of the aclFile keys are empty, because
// only the node knows which rules it has loaded.
func SharedValues(started, reloaded *Config) map[string]string {
	inEffect := func(reloadable bool) *Config {
		if reloadable {
			return reloaded
		}
		return started
	}

	values := map[string]string{}
	for _, k := range Keys() {
		k.addSharedValue(values, inEffect(k.Reloadable))
	}
	for _, s := range sections() {
		for _, name := range s.names(inEffect(s.reloadable)) {
			for _, k := range s.keys(name) {
				k.addSharedValue(values, inEffect(s.reloadable || k.Reloadable))
			}
		}
	}
	return values
}

func (k *Key) addSharedValue(values map[string]string, c *Config) {
	name := k.Name
	if k.newDefaultIn != "" {
		name += "@" + k.newDefaultIn // see agreement.KeyName
	}
	switch {
	case !k.MustAgree, k.isCompared != nil && !k.isCompared(c):
	case k.comparedForm != nil:
		values[name] = k.comparedForm(k.get(c))
	default:
		values[name] = k.value(c)
	}
}

// unordered returns the form of a list in which order and repetitions have no meaning.
func unordered(separator string) func(string) string {
	return func(list string) string { return joinSet(strings.Split(list, separator), separator) }
}

func joinSet(entries []string, separator string) string {
	slices.Sort(entries)
	return strings.Join(slices.Compact(entries), separator)
}

// withoutAnonymous omits the method that is compared as allowAnonymous.
func withoutAnonymous(methods string) string {
	return strings.Join(withAnonymous(strings.Split(methods, ","), false), ",")
}

// certificateField spells out the default of certificateUser.
func certificateField(value string) string { return cmp.Or(value, auth.CommonName) }

// noRules omits the path of an ACL file; see SharedValues.
func noRules(string) string { return "" }

// presence only reveals whether a key is set. It suits a server of which each node may use its own
// replica.
func presence(value string) string {
	if value == "" {
		return ""
	}
	return "set"
}

// bridgeHosts omits the paths and queries of a bridge's addresses. It ignores their order, so that
// each node can prefer the nearest one.
func bridgeHosts(value string) string {
	addresses, _ := bridgeAddresses().parse(value) // already validated
	hosts := make([]string, len(addresses))
	for i, a := range addresses {
		hosts[i] = strings.ToLower(a.HostPort)
	}
	return joinSet(hosts, ",")
}

// parsedBridgeRules spells out the defaults of a bridge's rules. It keeps their order, which
// decides how topics are renamed, and is part of the bridge's stored state.
func parsedBridgeRules(value string) string {
	rules, _ := bridge.ParseRules(value) // already validated
	texts := make([]string, len(rules))
	for i, r := range rules {
		texts[i] = r.String()
	}
	return strings.Join(texts, "; ")
}
