package mosquitto

import (
	"cmp"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// goAuth is part of the name of mosquitto-go-auth's library.
const goAuth = "go_auth"

// rejectGoAuth stops the start for mosquitto-go-auth, and says what replaces it. It runs after the
// listeners have been translated, because the replacement depends on their methods.
func (t *translator) rejectGoAuth() {
	isTranslated := len(t.errs) == 0
	for _, p := range t.plugins {
		switch {
		case !p.is(goAuth):
		case !isTranslated:
			t.fail(p.head, "plugins are not supported; correct the other errors to see what replaces this one")
		default:
			t.fail(p.head, "plugins are not supported; %s", strings.Join(t.replaceGoAuth(p), ", and "))
		}
	}
}

// replaceGoAuth returns the steps that replace the plugin.
func (t *translator) replaceGoAuth(p *plugin) (steps []string) {
	option := func(name string) string { return p.options.get(name).value }
	backends := strings.FieldsFunc(option("backends"), func(r rune) bool { return r == ',' || r == ' ' })
	hasFiles, hasHTTP := slices.Contains(backends, "files"), slices.Contains(backends, "http") || len(backends) == 0

	steps = append(steps, "remove this line and its options")
	if hasFiles {
		steps = append(steps, "add 'password_file "+cmp.Or(option("files_password_path"), option("password_path"), "FILE")+"' in its place")
	}
	// The plugin allows what any backend allows, but we would allow only what both of them do.
	if acl := cmp.Or(option("files_acl_path"), option("acl_path")); hasFiles && !hasHTTP && acl != "" {
		steps = append(steps, "add 'acl_file "+acl+"'")
		steps = append(steps, t.adaptGoAuthACL(acl)...)
	}
	steps = append(steps, t.refuseAnonymous(p)...)
	if hasHTTP {
		flags := ""
		for _, s := range slices.Concat(goAuthHTTPSettings(option), t.goAuthLogins(p, hasFiles)) {
			key, value, _ := strings.Cut(s, "=")
			flags += " --set " + key + "=" + termtext.ShellWord(value)
		}
		steps = append(steps, "start the broker with"+flags+" (see docs/guides/hooks.md)")
	}
	if slices.ContainsFunc(backends, func(b string) bool { return b != "files" && b != "http" }) {
		steps = append(steps, "for backends other than files and http, choose a method from docs/guides/authentication.md")
	}
	return steps
}

// goAuthHTTPSettings returns the settings that make the same requests as the plugin's HTTP backend.
func goAuthHTTPSettings(option func(string) string) []string {
	server := "http://"
	if option("http_with_tls") == "true" {
		server = "https://"
	}
	server += cmp.Or(option("http_host"), "HOST")
	if port := option("http_port"); port != "" {
		server += ":" + port
	}

	answer := cmp.Or(option("http_response_mode"), "status")
	all := []string{"httpPreset=go-auth", "httpLoginAnswer=" + answer, "httpAclAnswer=" + answer}
	for _, r := range []struct{ key, option, form string }{
		{"httpLogin", "http_getuser_uri", "username=${username}&password=${password}&clientid=${clientid}"},
		{"httpSuperuser", "http_superuser_uri", "username=${username}"},
		{"httpAcl", "http_aclcheck_uri", "username=${username}&clientid=${clientid}&topic=${topic}&acc=${acc}"},
	} {
		if r.key == "httpSuperuser" && (option(r.option) == "" || option("disable_superuser") == "true") {
			continue
		}
		url := server + cmp.Or(option(r.option), "/PATH")
		if strings.ContainsAny(url, "?@") { // it may contain a secret
			url = "URL"
		}
		all = append(all, r.key+"Url="+url)
		if option("http_params_mode") == "form" {
			all = append(all, r.key+"Body="+r.form)
		}
	}
	if method := option("http_method"); method != "" {
		all = append(all, "httpMethod="+method)
	}
	return all
}

// listenersOf returns the prefixes of the listeners whose clients a plugin authenticates.
func (t *translator) listenersOf(p *plugin) (prefixes []string) {
	for _, l := range t.opened {
		// Listeners that the file does not define have the options of the default listener.
		applies := func(u pluginUse) bool {
			return u.block == t.global || u.block == l.block || (u.block == t.defaultListener && len(t.listeners) == 0)
		}
		if t.setting(l.prefix+"login").Value != "certificate" && slices.ContainsFunc(p.uses, applies) {
			prefixes = append(prefixes, l.prefix)
		}
	}
	return prefixes
}

// goAuthLogins returns the settings that add the method http to the plugin's listeners. The global
// keys are not enough, because the translation gives most listeners methods of their own.
func (t *translator) goAuthLogins(p *plugin, hasFiles bool) (all []string) {
	for _, prefix := range t.listenersOf(p) {
		methods := "http"
		if hasFiles || strings.HasPrefix(t.setting(prefix+"login").Value, "file") {
			methods = "file,http"
		}
		all = append(all, prefix+"login="+methods)
	}
	return all
}

// refuseAnonymous returns the steps that keep anonymous clients out. The plugin refuses them even
// with allow_anonymous true, so removing it could open a listener.
func (t *translator) refuseAnonymous(p *plugin) (steps []string) {
	for _, prefix := range t.listenersOf(p) {
		s := t.setting(prefix + "allowAnonymous")
		step := "change true to false at " + s.From
		if s.From == fromNoListener {
			step = "add 'allow_anonymous false'"
		}
		step += ", because the plugin refuses anonymous clients"
		if s.Value == "true" && !slices.Contains(steps, step) {
			steps = append(steps, step)
		}
	}
	return steps
}

// setting returns the setting of a key, or the zero value.
func (t *translator) setting(key string) config.Setting {
	if i := slices.IndexFunc(t.Settings, func(s config.Setting) bool { return s.Key == key }); i >= 0 {
		return t.Settings[i]
	}
	return config.Setting{}
}
