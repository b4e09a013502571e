// Package hook asks HTTP servers whether a client may connect, what it may do, and which keys sign
// its tokens. It speaks the protocols of other brokers (see presets.go), so that servers written
// for them work unchanged.
//
// The package fails closed. A response grants access only if the configured preset (the protocol of
// one broker) defines it as granting access, and only if it requires no feature that this broker
// lacks.
package hook

import (
	"errors"
	"log/slog"
	"net/url"
	"strings"
	"time"
)

// Options describe the authentication and authorization servers.
type Options struct {
	Preset         string // one of Presets, or "" for none
	Method         string // "" means POST for a request with a body, and GET otherwise
	MaxConnections int    // limits concurrent requests, separately for Login and ACL
	MaxCached      int    // limits the cached answers in the same way; the default is 100,000

	Login, ACL Hook
	TLS        TLS

	SuperuserURL  string
	SuperuserBody *string // nil selects the preset's body
	VhostURL      string  // RabbitMQ's vhost_path
	ResourceURL   string  // RabbitMQ's resource_path

	// Recheck is how often the credentials of a connected client are verified again. 0 means never.
	Recheck time.Duration

	Ports map[string]int // keyed by auth.Request.Listener, for ${sockport}
	Log   *slog.Logger
	// Dial, if set, replaces the TCP dialer.
	Dial dialFunc
}

// Hook describes one server. ${name} in the query, the body and the headers is a placeholder.
type Hook struct {
	URL string
	// Body is sent as JSON if it is an object, and as a form otherwise. nil selects the preset's
	// body, and "" sends no body.
	Body    *string
	Headers []string // "name: value"
	Answer  string   // AnswerJSON, AnswerStatus, AnswerText, or "" for the preset's default
	Timeout time.Duration
	Cache   time.Duration
}

// Values of Hook.Answer.
const (
	AnswerJSON   = "json"
	AnswerStatus = "status"
	AnswerText   = "text"
)

// CheckURL returns an error if a URL, without its query, cannot be requested.
func CheckURL(s string) error {
	u, err := url.Parse(s)
	switch {
	case err != nil, u.Scheme != "http" && u.Scheme != "https", u.Host == "", strings.Contains(s, "${"):
		return errors.New("want http://host/path or https://host/path; placeholders are only supported in the query")
	case u.User != nil:
		return errors.New("a password in a URL would appear in logs: send it in a header")
	}
	return nil
}
