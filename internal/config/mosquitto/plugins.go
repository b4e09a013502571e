package mosquitto

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fsutil"
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
)

// plugin is a plugin line with its options. Plugins cannot be loaded, but some of those that ship
// with mosquitto have an equivalent.
type plugin struct {
	head    entry
	name    string // from plugin_load
	library string // base name of the file, in lowercase and with underscores for hyphens
	options *block // by the name without its prefix
	uses    []pluginUse
}

// pluginUse is a block that a plugin applies to, with the line that says so.
type pluginUse struct {
	block *block
	line  entry
}

func (p *plugin) is(name string) bool { return strings.Contains(p.library, name) }

func (t *translator) beginPlugin(at *position, e entry) {
	p := &plugin{head: e, options: newBlock(e)}
	file := e.value
	switch e.name {
	case "plugin_load":
		p.name, file = cutWord(e.value)
	case "global_plugin":
		p.uses = []pluginUse{{t.global, e}}
	default:
		p.uses, t.hasSecurity = []pluginUse{{t.securityOf(at.listener), e}}, true
	}
	p.library = strings.ReplaceAll(strings.ToLower(file[strings.LastIndexAny(file, `/\`)+1:]), "-", "_")
	at.plugin, t.plugins = p, append(t.plugins, p)
	t.track(newBlock(e), t.directives[e.name], e)
}

func (t *translator) usePlugin(at *position, e entry) {
	i := slices.IndexFunc(t.plugins, func(p *plugin) bool { return p.name == e.value })
	if i < 0 || at.listener == t.defaultListener {
		t.fail(e, "it must follow a listener line, and a plugin_load line with that name")
		return
	}
	t.plugins[i].uses = append(t.plugins[i].uses, pluginUse{at.listener, e})
	t.track(newBlock(e), t.directives[e.name], e)
}

func (t *translator) setPluginOption(at *position, e entry) {
	if at.plugin == nil {
		t.fail(e, "it must follow a plugin line in the same file")
		return
	}
	_, option, _ := strings.Cut(e.name, "_opt_")
	d := &directive{names: []string{option}}
	if option == "acl_file" || option == "password_file" {
		d.restricts = anyValue
	}
	t.track(at.plugin.options, d, e)
}

// applyPlugins replaces each plugin with the equivalent directives. An unknown plugin is an error,
// because most plugins decide who may connect.
func (t *translator) applyPlugins() {
	for _, p := range t.plugins {
		switch {
		case p.is("mosquitto_password_file"):
			t.applyFilePlugin(p, "password_file")
		case p.is("mosquitto_acl_file"):
			t.applyFilePlugin(p, "acl_file")
		case p.is("mosquitto_persist_sqlite"):
			t.warn(p.head, "the built-in store is used instead, and the plugin's database is not read")
			t.global.add("persistence", entry{name: "persistence", value: "true", from: p.head.from})
			t.skipPlugin(p)
		case p.is("mosquitto_sparkplug_aware"):
			t.warn(p.head, "ignored, because plugins are not supported")
			t.skipPlugin(p)
		case p.is("dynamic_security"):
			t.rejectDynamicSecurity(p)
		case p.is(goAuth): // see rejectGoAuth
		default:
			t.fail(p.head, "plugins are not supported, and this one may affect security; see docs/guides/authentication.md for the "+
				"built-in authentication methods")
		}
	}
}

func (t *translator) rejectDynamicSecurity(p *plugin) {
	file := fsutil.Abs(cmp.Or(p.options.get("config_file").value, "dynamic-security.json"))
	passwords, acl := filepath.Join(filepath.Dir(file), "passwords"), filepath.Join(filepath.Dir(file), "acl.conf")
	t.fail(p.head, "the dynamic security plugin is not supported; convert its users and rules with rocketmqtt import %s "+
		"--password-file %s --acl-file %s, and replace the plugin's lines with 'password_file %s' and 'acl_file %s'",
		termtext.ShellWord(file), termtext.ShellWord(passwords), termtext.ShellWord(acl), passwords, acl)
}

// skipPlugin accounts for the lines of a plugin that a warning has declared unsupported.
func (t *translator) skipPlugin(p *plugin) {
	t.use(p.head)
	for _, u := range p.uses {
		t.use(u.line)
	}
	t.bypassOptions(p, "")
}

// bypassOptions explains that a plugin's options have no effect, except for the one that is named.
func (t *translator) bypassOptions(p *plugin, except string) {
	for name, lines := range p.options.entries {
		for _, e := range lines {
			if name != except {
				t.bypass(e, "it belongs to %s, which does not use it; remove it, or move it directly below the plugin that it is meant for",
					p.head.mention())
			}
		}
	}
}

// applyFilePlugin handles the plugins of mosquitto 2.1 that replace the directive of the same name.
func (t *translator) applyFilePlugin(p *plugin, name string) {
	e := p.options.get(name)
	if e.value == "" {
		t.fail(p.head, "plugin_opt_%s is missing; add it directly below this line", name)
		return
	}
	t.bypassOptions(p, name)
	if p.uses == nil {
		t.use(e) // one report is enough
		t.bypassUnusedPlugin(p)
		return
	}
	if p.name != "" { // the plugin_use lines are reported if they have no effect
		t.use(p.head)
	}

	e.value = fsutil.Abs(e.value)
	for _, u := range p.uses {
		switch first := u.block.get(name); first.from {
		case "":
			e.via = u.line.from
			u.block.add(name, e)
		case e.from: // a repeated plugin_use
			t.use(u.line)
		default:
			t.fail(e, "a listener cannot combine this file with the one at %s; merge the files", first.from)
		}
	}
}

func (t *translator) bypassUnusedPlugin(p *plugin) {
	first := t.plugins[slices.IndexFunc(t.plugins, func(other *plugin) bool { return other.name == p.name })]
	if first != p {
		t.bypass(p.head, "%s has the same name; choose another name, and add a plugin_use line with it", first.head.mention())
		return
	}
	t.bypass(p.head, "no listener uses the plugin; add 'plugin_use %s' below each listener line that needs it", p.name)
}
