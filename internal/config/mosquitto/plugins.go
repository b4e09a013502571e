package mosquitto

import (
	"cmp"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fsutil"
)

// plugin is a plugin line with its options. Plugins cannot be loaded, but some of those that ship
// with mosquitto have an equivalent.
type plugin struct {
	head    entry
	name    string // from plugin_load
	library string // base name of the file, in lowercase and with underscores for hyphens
	options map[string]entry
	blocks  []*block // where it applies
}

func (t *translator) beginPlugin(at *position, e entry) {
	p := &plugin{head: e, options: map[string]entry{}}
	file := e.value
	switch e.name {
	case "plugin_load":
		p.name, file = cutWord(e.value)
	case "global_plugin":
		p.blocks = []*block{t.global}
	default:
		p.blocks, t.hasSecurity = []*block{t.securityOf(at.listener)}, true
	}
	p.library = strings.ReplaceAll(strings.ToLower(file[strings.LastIndexAny(file, `/\`)+1:]), "-", "_")
	at.plugin, t.plugins = p, append(t.plugins, p)
}

func (t *translator) usePlugin(at *position, e entry) {
	i := slices.IndexFunc(t.plugins, func(p *plugin) bool { return p.name == e.value })
	if i < 0 || at.listener == t.defaultListener {
		t.fail(e, "it must follow a listener line, and a plugin_load line with that name")
		return
	}
	t.plugins[i].blocks = append(t.plugins[i].blocks, at.listener)
}

func (t *translator) setPluginOption(at *position, e entry) {
	if at.plugin == nil {
		t.fail(e, "it must follow a plugin line in the same file")
		return
	}
	_, option, _ := strings.Cut(e.name, "_opt_")
	at.plugin.options[option] = e
}

// applyPlugins replaces each plugin with the equivalent directives. An unknown plugin is an error,
// because most plugins decide who may connect.
func (t *translator) applyPlugins() {
	for _, p := range t.plugins {
		is := func(name string) bool { return strings.Contains(p.library, name) }
		switch {
		case is("mosquitto_password_file"):
			t.applyFilePlugin(p, "password_file")
		case is("mosquitto_acl_file"):
			t.applyFilePlugin(p, "acl_file")
		case is("mosquitto_persist_sqlite"):
			t.warn(p.head, "the built-in store is used instead, and the plugin's database is not read")
			t.global.add("persistence", entry{p.head.name, "true", p.head.from})
		case is("mosquitto_sparkplug_aware"):
			t.warn(p.head, "ignored, because plugins are not supported")
		case is("dynamic_security"):
			t.fail(p.head, "the dynamic security plugin is not supported; convert its users and rules with rocketmqtt import %s, "+
				"and replace the plugin's lines with password_file and acl_file",
				cmp.Or(p.options["config_file"].value, "dynamic-security.json"))
		case is("go_auth"):
			t.fail(p.head, "plugins are not supported; replace this one with password_file and acl_file, or, for its HTTP backend, "+
				"with --set httpPreset=go-auth (see docs/guides/hooks.md)")
		default:
			t.fail(p.head, "plugins are not supported, and this one may affect security; see docs/guides/authentication.md for the "+
				"built-in authentication methods")
		}
	}
}

// applyFilePlugin handles the plugins of mosquitto 2.1 that replace the directive of the same name.
func (t *translator) applyFilePlugin(p *plugin, name string) {
	e := p.options[name]
	if e.value == "" {
		t.fail(p.head, "plugin_opt_%s is missing", name)
		return
	}
	e.value = fsutil.Abs(e.value)
	for _, b := range p.blocks {
		if first := b.get(name); first.value != "" {
			t.fail(e, "a listener cannot combine this file with the one at %s; merge the files", first.from)
		}
		b.add(name, e)
	}
}
