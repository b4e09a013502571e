package rocketmqtt

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/netip"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// Client describes an MQTT client to [Options.Authenticate], [Options.Authorize] and
// [Options.Validate].
type Client struct {
	ID string
	// Username is the name that the client claims in Authenticate, and the verified name in the
	// other functions. It is empty for an anonymous client.
	Username string
	Addr     netip.AddrPort
	// TLS is nil if the connection is not encrypted. It must not be modified.
	TLS *tls.ConnectionState
}

// Action is what a client wants to do with a topic.
type Action string

const (
	// ActionPublish comes with the topic of a message or a will.
	ActionPublish Action = "publish"
	// ActionSubscribe comes with a topic filter, including any $share/GROUP/ prefix. Allowing it
	// allows every message that matches the filter. A client that asks for past messages also needs
	// the filter # or, failing that, its own filter with the prefix $replay/.
	ActionSubscribe Action = "subscribe"
)

func clientOf(r *auth.Request) Client {
	return Client{ID: r.ClientID, Username: r.Username, Addr: r.Remote, TLS: r.TLS}
}

func (o *Options) authenticator() auth.Authenticator {
	if o.Authenticate == nil {
		return nil
	}
	return auth.LoginBy(func(ctx context.Context, r *auth.Request) error { return o.Authenticate(ctx, clientOf(r), r.Password) })
}

func (o *Options) authorizer(log *slog.Logger) auth.Authorizer {
	if o.Authorize == nil {
		return nil
	}
	return auth.AuthorizeBy(func(ctx context.Context, q auth.AuthzRequest) error {
		if q.Action == acl.Publish {
			return o.Authorize(ctx, clientOf(q.Client), ActionPublish, q.Topic)
		}
		return o.Authorize(ctx, clientOf(q.Client), ActionSubscribe, topic.JoinShare(q.Group, q.Topic))
	}, log)
}
