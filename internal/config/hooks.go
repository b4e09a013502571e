package config

import (
	"net/http"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/hook"
	"github.com/rocketmqtt/rocketmqtt/internal/base/redact"
)

// hookKeys describe the HTTP servers that authenticate and authorize clients.
func hookKeys() []Key {
	answers := oneOf(hook.AnswerJSON, hook.AnswerStatus, hook.AnswerText)
	headers := list(";", "name: value, several separated by ;", func(string) error { return nil })
	timeouts, lifetimes := durations(100*time.Millisecond, 10*time.Minute, false), durations(0, 24*time.Hour, false)
	const (
		headersDoc = "Additional headers, such as Authorization: Bearer a-secret. They may contain placeholders."
		answerDoc  = "How the response is read without httpPreset, or with go-auth. json: the body decides. " +
			"status: 2xx allows, unless the body says no or ignore. text: only the body ok allows. Default: json, or the preset's rules."
		bodyDoc = "Request body with placeholders: JSON, or a form such as user=${username}. off: a GET request without a body. "
	)
	return []Key{
		key(ServiceConf, "httpPreset", "", oneOf(hook.Presets()...), func(c *Config) *string { return &c.HTTP.Preset },
			"The broker that the servers of httpLoginUrl and httpAclUrl were written for. It selects their requests and responses; see docs/hooks.md."),
		key(ServiceConf, "httpMethod", "", oneOf(http.MethodPost, http.MethodGet, http.MethodPut), func(c *Config) *string { return &c.HTTP.Method },
			"Method of the requests. With GET the fields of the body go into the query. Default: POST, or GET if the body is off."),
		key(ServiceConf, "httpMaxConnections", "256", ints(2, 10_000), func(c *Config) *int { return &c.HTTP.MaxConnections },
			"Concurrent requests to each of the two servers. One user, or one address before authentication, gets half of them at most."),

		key(ServiceConf, "httpLoginUrl", "", urls(), func(c *Config) *string { return &c.HTTP.Login.URL },
			"Server that authenticates clients. Its query may contain placeholders such as ${username}.", secretQuery),
		key(ServiceConf, "httpLoginBody", "", bodies(), func(c *Config) **string { return &c.HTTP.Login.Body },
			bodyDoc+"Default: the preset's, or JSON with clientid, username and password.", secret),
		key(ServiceConf, "httpLoginHeaders", "", headers, func(c *Config) *[]string { return &c.HTTP.Login.Headers }, headersDoc, secret),
		key(ServiceConf, "httpLoginAnswer", "", answers, func(c *Config) *string { return &c.HTTP.Login.Answer }, answerDoc),
		key(ServiceConf, "httpLoginTimeout", "5s", timeouts, func(c *Config) *time.Duration { return &c.HTTP.Login.Timeout },
			"Timeout of a request. The client is then refused, and may try again (0x88; 3 in MQTT 3)."),
		key(ServiceConf, "httpLoginCache", "0", lifetimes, func(c *Config) *time.Duration { return &c.HTTP.Login.Cache },
			"How long an allow is cached for an identical request. 0: the server is asked each time."),
		key(ServiceConf, "httpLoginRecheck", "0", lifetimes, func(c *Config) *time.Duration { return &c.HTTP.Recheck },
			"How often connected clients are authenticated again, so that a deleted user is disconnected. Their passwords then stay in memory. 0: never."),
		key(ServiceConf, "httpSuperuserUrl", "", urls(), func(c *Config) *string { return &c.HTTP.SuperuserURL },
			"Server that is asked after httpLoginUrl whether the client may use every topic, as in EMQX 4, NanoMQ and mosquitto-go-auth.", secretQuery),
		key(ServiceConf, "httpSuperuserBody", "", bodies(), func(c *Config) **string { return &c.HTTP.SuperuserBody },
			bodyDoc+"Default: the preset's, or JSON with clientid and username.", secret),
		key(ServiceConf, "httpVhostUrl", "", urlsOrOff(), func(c *Config) *string { return &c.HTTP.VhostURL },
			"RabbitMQ's vhost_path, for httpPreset=rabbitmq. Default: httpLoginUrl with /vhost in place of /user.", secretQuery),

		key(ServiceConf, "httpAclUrl", "", urls(), func(c *Config) *string { return &c.HTTP.ACL.URL },
			"Server that decides what clients may publish and read. With aclFile, both must allow. Its query may contain placeholders such as ${topic}.", secretQuery),
		key(ServiceConf, "httpAclBody", "", bodies(), func(c *Config) **string { return &c.HTTP.ACL.Body },
			bodyDoc+"Default: the preset's, or JSON with clientid, username, action and topic.", secret),
		key(ServiceConf, "httpAclHeaders", "", headers, func(c *Config) *[]string { return &c.HTTP.ACL.Headers }, headersDoc, secret),
		key(ServiceConf, "httpAclAnswer", "", answers, func(c *Config) *string { return &c.HTTP.ACL.Answer }, answerDoc),
		key(ServiceConf, "httpAclTimeout", "5s", timeouts, func(c *Config) *time.Duration { return &c.HTTP.ACL.Timeout },
			"Timeout of a request. The publish or subscription is then refused."),
		key(ServiceConf, "httpAclCache", "1m", lifetimes, func(c *Config) *time.Duration { return &c.HTTP.ACL.Cache },
			"How long an answer is cached. Then the server is asked again, also about the subscriptions of connected clients. "+
				"0: it is asked at each publish, and about subscriptions only when they begin and at CONNECT."),
		key(ServiceConf, "httpResourceUrl", "", urlsOrOff(), func(c *Config) *string { return &c.HTTP.ResourceURL },
			"RabbitMQ's resource_path, for httpPreset=rabbitmq. Default: httpAclUrl with /resource in place of /topic.", secretQuery),
	}
}

// bodies accepts any text. off is an empty body, and nil one that is not set.
func bodies() kind[*string] {
	return kind[*string]{
		allowed: "text, or off", any: true,
		parse: func(s string) (*string, error) {
			if strings.EqualFold(s, "off") {
				s = ""
			}
			return &s, nil
		},
		format: func(s *string) string {
			switch {
			case s == nil:
				return ""
			case *s == "":
				return "off"
			}
			return *s
		},
	}
}

func urlsOrOff() kind[string] {
	k := urls()
	parse := k.parse
	k.allowed += ", or off"
	k.parse = func(s string) (string, error) {
		if strings.EqualFold(s, "off") {
			return "", nil
		}
		return parse(s)
	}
	return k
}

// completeHooks applies the rules between the keys of the hooks.
func (l *loader) completeHooks() {
	o := &l.config.HTTP
	if o.SuperuserURL != "" && o.Login.URL == "" {
		l.fail("%s is only asked about clients of httpLoginUrl: set that too", l.where("httpSuperuserUrl"))
	}
	if o.Recheck != 0 && o.Recheck < time.Second {
		l.fail("%s must be 0 or at least 1s", l.where("httpLoginRecheck"))
	}
	for _, key := range []string{"httpLoginAnswer", "httpAclAnswer"} {
		if l.set(key) && o.Preset != "" && o.Preset != hook.GoAuth {
			l.warn("%s does nothing: httpPreset=%s decides how responses are read", l.where(key), o.Preset)
		}
	}
	l.completeRabbitURL("httpVhostUrl", &o.VhostURL, "/vhost", o.Login.URL, "/user")
	l.completeRabbitURL("httpResourceUrl", &o.ResourceURL, "/resource", o.ACL.URL, "/topic")
}

// completeRabbitURL derives one of RabbitMQ's four URLs from another. Leaving the request out must
// be explicit, because the server may deny through it.
func (l *loader) completeRabbitURL(key string, url *string, suffix, from, fromSuffix string) {
	isRabbit := l.config.HTTP.Preset == hook.RabbitMQ
	if l.set(key) && !isRabbit {
		l.fail("%s needs httpPreset=rabbitmq", l.where(key))
	}
	if l.set(key) || !isRabbit || from == "" {
		return
	}
	base := redact.URL(from)
	parent, ok := strings.CutSuffix(base, fromSuffix)
	if !ok {
		l.fail("%s: set %s to RabbitMQ's %s_path, or to off", l.where("httpPreset"), key, suffix[1:])
	}
	*url, l.why[key] = parent+suffix+from[len(base):], "default: httpPreset=rabbitmq"
}

func (l *loader) checkLoginHook() {
	o := &l.config.HTTP
	l.warnOfPlain("httpLoginUrl", o.Login.URL, "passwords can be read on the way")
	l.warnOfPlain("httpSuperuserUrl", o.SuperuserURL, "anybody on the network path can make a client a superuser")
	l.warnOfHeaders("httpLoginHeaders", o.Login.Headers, true)
}

func (l *loader) checkACLHook() {
	o := &l.config.HTTP
	if o.ACL.URL == "" {
		return
	}
	l.warnOfPlain("httpAclUrl", o.ACL.URL, "whoever is on the way can answer in its place")
	l.warnOfHeaders("httpAclHeaders", o.ACL.Headers, false)
	if body := o.ACL.Body; o.Preset == "" && body != nil && (strings.Contains(*body, `"acc"`) || strings.Contains(*body, "acc=")) {
		l.risk("%s is written for mosquitto-go-auth, but the server is not asked about the topics that a wildcard matches; "+
			"replace it with httpPreset=go-auth", l.where("httpAclBody"))
	}
}

func (l *loader) warnOfHeaders(key string, headers []string, isLogin bool) {
	for i, h := range headers {
		if hook.HasUnknownPlaceholder(h, isLogin) {
			l.warn("%s: header %d has a placeholder that is not supported, and is sent as it is; docs/hooks.md lists them", l.where(key), i+1)
		}
	}
}
