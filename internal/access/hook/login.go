package hook

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// superuserRecheck is how often a connected superuser's status is verified again, unless
// Options.Recheck is set.
const superuserRecheck = time.Minute

// Login authenticates clients with an HTTP server. The principal is the user name that the client
// sent.
type Login struct {
	*client
	opts      Options
	user      *endpoint
	vhost     *endpoint // nil unless the preset is RabbitMQ's
	superuser *endpoint // nil if there is none
}

// NewLogin validates the options and returns a Login. It sends no request.
func NewLogin(o Options) (*Login, error) {
	c, err := newClient(&o, &o.Login, "httpLoginTimeout")
	if err != nil {
		return nil, err
	}
	l := &Login{client: c, opts: o}
	p := presetOf(o.Preset, o.Login.Answer)
	spec := endpointSpec{
		key: "httpLoginUrl", url: o.Login.URL, body: *cmp.Or(o.Login.Body, &p.login), headers: o.Login.Headers, names: loginNames(),
	}
	if o.Preset == VerneMQ {
		spec.headers = slices.Concat(spec.headers, []string{"vernemq-hook: auth_on_register"})
	}
	l.user, err = newEndpoint(&o, spec, p.decode)
	if err != nil {
		return nil, err
	}
	l.user.isLogin = true
	if o.VhostURL != "" {
		spec.key, spec.url, spec.body = "httpVhostUrl", o.VhostURL, rabbitVhost
		l.vhost, err = newEndpoint(&o, spec, p.decode)
		if err != nil {
			return nil, fmt.Errorf("httpVhostUrl: %w", err)
		}
	}
	if o.SuperuserURL != "" {
		if p.superuser == "" {
			return nil, fmt.Errorf("httpSuperuserUrl: the %s protocol has no superuser request", o.Preset)
		}
		spec.key, spec.url, spec.body = "httpSuperuserUrl", o.SuperuserURL, *cmp.Or(o.SuperuserBody, &p.superuser)
		l.superuser, err = newEndpoint(&o, spec, p.decode)
		if err != nil {
			return nil, fmt.Errorf("httpSuperuserUrl: %w", err)
		}
	}
	return l, nil
}

// Authenticate implements auth.Authenticator.
func (l *Login) Authenticate(r *auth.Request) (auth.Identity, auth.Result) {
	if l.opts.Preset == RabbitMQ {
		switch {
		// RabbitMQ never sends such clients to its server
		case r.Username == "" || len(r.Password) == 0:
			return auth.Identity{Err: errors.New("missing user name or password")}, auth.NotKnown
		case strings.Contains(r.Username, ":"):
			return auth.Identity{Err: errors.New("the user name selects a virtual host, which is not supported")}, auth.HookDenied
		}
	}

	q := call{values: clientValues(&l.opts, r), group: addressGroup(r), connect: waitingConnect(r)}
	q.values["password"], q.values["clean_session"] = string(r.Password), strconv.FormatBool(r.CleanStart)
	q.values["password_or_null"] = quoteOrNull(q.values["password"], r.HasPassword)

	a, err := l.askUser(context.Background(), q)
	switch {
	case err != nil:
		return auth.Undecided(err)
	case a.Decision == Ignore:
		return auth.Identity{Err: cmp.Or(a.Reason, errors.New("the server does not know the client"))}, auth.NotKnown
	case a.Decision == Deny:
		return auth.Identity{Err: a.Reason}, auth.HookDenied
	}

	who, where := auth.Identity{Principal: r.Username, Expires: a.Expires, Tags: a.Tags}, "HTTP login of "+r.Username
	who.Rules, err = auth.ParseRules(a.Fields, r, where)
	if err != nil {
		return auth.Identity{Err: err}, auth.HookUnavailable
	}

	// If the superuser request fails, the client is told to try again. If it were connected with
	// fewer rights instead, an MQTT 3 client's messages would be dropped silently.
	isSuperuser, err := l.askSuperuser(context.Background(), q)
	if err != nil {
		return auth.Undecided(err)
	}

	q.connect = nil // a recheck outlives the CONNECT
	switch {
	case l.opts.Recheck > 0:
		who.Recheck = l.recheckAll(q, r, &who, isSuperuser)
	case isSuperuser:
		who.Recheck = l.recheckSuperuser(q)
	}

	// This must follow recheckAll, which remembers who.Rules as the rules from httpLoginUrl. If it
	// saw the superuser's rules, every recheck would find a change and disconnect the client.
	if isSuperuser {
		who.Rules = auth.SuperuserRules("httpSuperuserUrl")
	}
	return who, auth.Allowed
}

// askUser asks whether the client may connect. For RabbitMQ that takes a second request.
func (l *Login) askUser(ctx context.Context, q call) (Answer, error) {
	q.endpoint = l.user
	a, err := l.ask(ctx, q)
	if err != nil || a.Decision != Allow || l.vhost == nil {
		return a, err
	}

	q.endpoint, q.values["tags"] = l.vhost, a.Tags
	if vhost, err := l.ask(ctx, q); err != nil || vhost.Decision != Allow {
		return Answer{Reason: cmp.Or(vhost.Reason, errors.New("httpVhostUrl denies access to the virtual host"))}, err
	}
	return a, nil
}

func (l *Login) askSuperuser(ctx context.Context, q call) (bool, error) {
	if l.superuser == nil {
		return false, nil
	}
	q.endpoint = l.superuser
	a, err := l.ask(ctx, q)
	return a.Decision == Allow, err
}

// recheckSuperuser returns a Recheck that repeats only the superuser request. It keeps the password
// in memory only if that request needs it.
func (l *Login) recheckSuperuser(q call) *auth.Recheck {
	q.fresh = true
	if !l.superuser.uses("password") {
		maps.DeleteFunc(q.values, func(name, _ string) bool { return strings.HasPrefix(name, "password") })
	}
	return &auth.Recheck{Interval: superuserRecheck, Check: func(ctx context.Context) (bool, error) { return l.askSuperuser(ctx, q) }}
}

// recheckAll returns a Recheck that repeats the whole authentication. If the permissions have
// changed, the client is disconnected and gets the new ones when it reconnects.
func (l *Login) recheckAll(q call, r *auth.Request, who *auth.Identity, wasSuperuser bool) *auth.Recheck {
	q.fresh = true
	client := &auth.Request{TLS: r.TLS, ProxyCommonName: r.ProxyCommonName}
	rules, tags, where := who.Rules, who.Tags, "HTTP login of "+r.Username
	return &auth.Recheck{Interval: l.opts.Recheck, Check: func(ctx context.Context) (bool, error) {
		a, err := l.askUser(ctx, q)
		if err != nil || a.Decision != Allow {
			return false, err
		}

		now, err := auth.ParseRules(a.Fields, client, where)
		if err != nil {
			// The server may have added a restriction that this broker cannot enforce, and an error
			// would keep the client connected.
			return false, nil
		}

		// An empty list differs from no list, because it denies all topics without an ACL file.
		sameRules := slices.Equal(now, rules) && (now == nil) == (rules == nil)
		// The authorization server decides by the tags from the login, so they must not go stale.
		if !sameRules || a.Tags != tags {
			return false, nil
		}

		if !wasSuperuser {
			return true, nil
		}
		return l.askSuperuser(ctx, q)
	}}
}
