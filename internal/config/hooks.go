package config

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/hook"
)

// hookKeys returns the keys of the HTTP servers that authenticate and authorize clients.
func hookKeys() []Key {
	answers := oneOf(hook.AnswerJSON, hook.AnswerStatus, hook.AnswerText)
	headers := headerLists()
	timeouts, lifetimes := durations(100*time.Millisecond, 10*time.Minute, false), durations(0, 24*time.Hour, false)
	const (
		headersDoc = "Additional request headers, such as Authorization: Bearer a-secret. They may contain placeholders."
		answerDoc  = "How the response is interpreted if httpPreset is unset or go-auth. json: the body decides. " +
			"status: 2xx allows the request, unless the body denies it or says ignore. text: only the body ok allows it. " +
			"Default: json, or the preset's rules."
		bodyDoc = "Request body with placeholders, either JSON or a form such as user=${username}. off sends a GET request without a body. "
	)
	return []Key{
		key(ServiceConf, "httpPreset", "", oneOf(hook.Presets()...), func(c *Config) *string { return &c.HTTP.Preset },
			"The broker that your authentication and ACL servers were written for. "+
				"It selects the request and response formats; see docs/reference/hooks.md."),
		key(ServiceConf, "httpMethod", "", oneOf(http.MethodPost, http.MethodGet, http.MethodPut),
			func(c *Config) *string { return &c.HTTP.Method },
			"HTTP method of the requests. With GET, the body's fields are sent as query parameters. "+
				"Default: POST, or GET if the body is off."),
		key(ServiceConf, "httpMaxConnections", "256", ints(2, 10_000), func(c *Config) *int { return &c.HTTP.MaxConnections },
			"Maximum number of concurrent requests to each of the two servers. "+
				"A single user, or a single address before authentication, can use at most half of them. "+
				"The default is lower if the open file limit is below 8,192."),
		key(ServiceConf, "httpCaFile", "", files(), func(c *Config) *string { return &c.HTTP.TLS.CAFile },
			"CAs that are trusted for the HTTP servers and jwtKeysUrl, in addition to the system's. It is read at startup."),
		key(ServiceConf, "httpCertFile", "", files(), func(c *Config) *string { return &c.HTTP.TLS.CertFile },
			"Client certificate for those of these servers that ask for one. It is read for each connection."),
		key(ServiceConf, "httpKeyFile", "", files(), func(c *Config) *string { return &c.HTTP.TLS.KeyFile },
			"Private key of httpCertFile, in unencrypted PEM format."),

		key(ServiceConf, "httpLoginUrl", "", urls(), func(c *Config) *string { return &c.HTTP.Login.URL },
			"URL of the server that authenticates clients. The query may contain placeholders such as ${username}.", secretURL),
		key(ServiceConf, "httpLoginBody", "", bodies(), func(c *Config) **string { return &c.HTTP.Login.Body },
			bodyDoc+"Default: the preset's body, or JSON with clientid, username and password.", secret),
		key(ServiceConf, "httpLoginHeaders", "", headers, func(c *Config) *[]string { return &c.HTTP.Login.Headers }, headersDoc, secret),
		key(ServiceConf, "httpLoginAnswer", "", answers, func(c *Config) *string { return &c.HTTP.Login.Answer }, answerDoc),
		key(ServiceConf, "httpLoginTimeout", "5s", timeouts, func(c *Config) *time.Duration { return &c.HTTP.Login.Timeout },
			"Timeout of an authentication request, from when it is sent. After a timeout the client is disconnected, and may retry."),
		key(ServiceConf, "httpLoginCache", "0", lifetimes, func(c *Config) *time.Duration { return &c.HTTP.Login.Cache },
			"How long a successful authentication is cached for identical requests. 0 disables the cache."),
		key(ServiceConf, "httpLoginRecheck", "0", lifetimes, func(c *Config) *time.Duration { return &c.HTTP.Recheck },
			"How often connected clients are reauthenticated, so that deleted users are disconnected. "+
				"This keeps their passwords in memory. 0 means never."),
		key(ServiceConf, "httpSuperuserUrl", "", urls(), func(c *Config) *string { return &c.HTTP.SuperuserURL },
			"URL of a server that is asked, after httpLoginUrl, whether the client may use every topic. "+
				"This works as in EMQX 4, NanoMQ and mosquitto-go-auth.", secretURL),
		key(ServiceConf, "httpSuperuserBody", "", bodies(), func(c *Config) **string { return &c.HTTP.SuperuserBody },
			bodyDoc+"Default: the preset's body, or JSON with clientid and username.", secret),
		key(ServiceConf, "httpVhostUrl", "", urlsOrOff(), func(c *Config) *string { return &c.HTTP.VhostURL },
			"RabbitMQ's vhost_path, for httpPreset=rabbitmq. Default: httpLoginUrl with /vhost in place of /user.", secretURL),

		key(ServiceConf, "httpAclUrl", "", urls(), func(c *Config) *string { return &c.HTTP.ACL.URL },
			"URL of the server that decides what clients may publish and read. "+
				"If aclFile is also set, both must allow a request. The query may contain placeholders such as ${topic}.", secretURL,
			mustAgreeAs(presence)),
		key(ServiceConf, "httpAclBody", "", bodies(), func(c *Config) **string { return &c.HTTP.ACL.Body },
			bodyDoc+"Default: the preset's body, or JSON with clientid, username, action and topic.", secret),
		key(ServiceConf, "httpAclHeaders", "", headers, func(c *Config) *[]string { return &c.HTTP.ACL.Headers }, headersDoc, secret),
		key(ServiceConf, "httpAclAnswer", "", answers, func(c *Config) *string { return &c.HTTP.ACL.Answer }, answerDoc),
		key(ServiceConf, "httpAclTimeout", "5s", timeouts, func(c *Config) *time.Duration { return &c.HTTP.ACL.Timeout },
			"Timeout of an ACL request. After a timeout the publish or subscription is rejected."),
		key(ServiceConf, "httpAclCache", "1m", lifetimes, func(c *Config) *time.Duration { return &c.HTTP.ACL.Cache },
			"How long a decision is cached. When it expires the server is asked again, "+
				"including about the subscriptions of connected clients. "+
				"With 0, every publish is checked, and subscriptions are checked only at SUBSCRIBE and CONNECT."),
		key(ServiceConf, "httpResourceUrl", "", urlsOrOff(), func(c *Config) *string { return &c.HTTP.ResourceURL },
			"RabbitMQ's resource_path, for httpPreset=rabbitmq. Default: httpAclUrl with /resource in place of /topic.", secretURL),
	}
}

// bodies parses a request body, which may be any text. The value "off" yields an empty body,
// whereas an unset key yields nil.
func bodies() kind[*string] {
	return kind[*string]{
		allowed: "text, or off", freeText: true,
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

// completeHooks applies the rules that involve several HTTP hook keys.
func (l *loader) completeHooks() {
	o := &l.config.HTTP
	if o.SuperuserURL != "" && o.Login.URL == "" {
		l.fail("%s only applies to clients that httpLoginUrl authenticates: set httpLoginUrl too", l.withSource("httpSuperuserUrl"))
	}
	if o.Recheck != 0 && o.Recheck < time.Second {
		l.fail("%s must be 0 or at least 1s", l.withSource("httpLoginRecheck"))
	}
	l.completeRabbitURL("httpVhostUrl", &o.VhostURL, "/vhost", o.Login.URL, "/user")
	l.completeRabbitURL("httpResourceUrl", &o.ResourceURL, "/resource", o.ACL.URL, "/topic")
	l.checkHookEncryption()
}

// checkHookEncryption rejects TLS files if no server is contacted over TLS.
func (l *loader) checkHookEncryption() {
	var plain string
	for _, key := range []string{"jwtKeysUrl", "httpResourceUrl", "httpVhostUrl", "httpSuperuserUrl", "httpAclUrl", "httpLoginUrl"} {
		switch url := strings.ToLower(l.settings[key].text()); {
		case strings.HasPrefix(url, "https:"):
			return
		case strings.HasPrefix(url, "http:"):
			plain = key
		}
	}
	if plain != "" {
		l.rejectPlaintext(plain, "begin the URL with https://", "httpCaFile", "httpCertFile")
	}
}

// rejectPlaintext rejects an address without TLS if one of the keys asks for TLS. A key is exempt
// if it belongs to an address that a stronger source has replaced.
func (l *loader) rejectPlaintext(address, remedy string, keys ...string) {
	isReplaced := slices.ContainsFunc(l.overridden, func(s override) bool { return s.key.Name == address })
	for _, key := range keys {
		isExempt := isReplaced && l.layerOf(key) < l.layerOf(address)
		if l.isSet(key) && l.index[key].get(l.config) != "false" && !isExempt {
			l.fail("%s is not encrypted, although %s is set: %s, or remove that setting", l.withSource(address), l.withSource(key), remedy)
			return
		}
	}
}

// completeRabbitURL derives one of the four URLs of RabbitMQ's HTTP auth backend from another of
// them. If that is impossible, the operator must set the key or turn it off explicitly, because the
// server may rely on that request to deny access.
func (l *loader) completeRabbitURL(key string, url *string, suffix, from, fromSuffix string) {
	isRabbit := l.config.HTTP.Preset == hook.RabbitMQ
	if l.isSet(key) && !isRabbit {
		l.fail("%s requires httpPreset=rabbitmq", l.withSource(key))
	}
	if l.isSet(key) || !isRabbit || from == "" {
		return
	}
	base, _, _ := strings.Cut(from, "?")
	parent, ok := strings.CutSuffix(base, fromSuffix)
	if !ok {
		l.fail("%s: set %s to RabbitMQ's %s_path, or to off", l.withSource("httpPreset"), key, suffix[1:])
	}
	*url, l.reasons[key] = parent+suffix+from[len(base):], "default: httpPreset=rabbitmq"
}

func (l *loader) checkLoginHook() {
	o := &l.config.HTTP
	l.warnIfPlainHTTP("httpLoginUrl", o.Login.URL, "anyone on the network path can read passwords")
	l.warnIfPlainHTTP("httpSuperuserUrl", o.SuperuserURL, "anyone on the network path can make a client a superuser")
	l.warnUnknownPlaceholders("httpLoginHeaders", o.Login.Headers, true)
}

func (l *loader) checkACLHook() {
	o := &l.config.HTTP
	if o.ACL.URL == "" {
		return
	}
	l.warnIfPlainHTTP("httpAclUrl", o.ACL.URL, "anyone on the network path can forge responses")
	l.warnUnknownPlaceholders("httpAclHeaders", o.ACL.Headers, false)
	if body := o.ACL.Body; o.Preset == "" && body != nil && (strings.Contains(*body, `"acc"`) || strings.Contains(*body, "acc=")) {
		l.fail("%s is a body of mosquitto-go-auth, but the server would not be asked about each topic that a wildcard matches: use %s",
			l.withSource("httpAclBody"), l.spellLines("httpAclBody", "httpPreset=go-auth"))
	}
}

func (l *loader) warnUnknownPlaceholders(key string, headers []string, isLogin bool) {
	for i, h := range headers {
		if hook.HasUnknownPlaceholder(h, isLogin) {
			l.warn("%s: header %d has an unsupported placeholder, which is sent unchanged; see docs/reference/hooks.md",
				l.withSource(key), i+1)
		}
	}
}
