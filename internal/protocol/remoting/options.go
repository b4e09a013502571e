package remoting

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"time"
)

// Options configures a [Client]. Every field except Namesrv has a usable zero value.
type Options struct {
	// Namesrv lists the host:port of every name server (see HostPort). Host names are resolved on
	// every dial. If it is empty, only requests to brokers work. It may list proxies instead; see
	// ErrProxy.
	Namesrv []string
	// Namespace, if set, qualifies the topic and the group of every request. The messages that a
	// pull returns carry the full name of their topic.
	Namespace string
	// MaxProxyPulls limits the additional connections for pulls through a proxy. Further pulls
	// share one connection per broker. The default is 1024.
	MaxProxyPulls int

	// Dial, if set, replaces the TCP dialer.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	// TLS enables TLS if it is not nil. RocketMQ accepts TLS and plain TCP on the same port. If
	// ServerName is empty, the certificate is verified against the host of the address.
	TLS         *tls.Config
	Credentials Credentials // if zero, requests are not signed

	// Refused, if set, is called for each error response, before the request's own callback. It
	// must not block.
	Refused func(*ResponseError)
	// QuietTopic is a topic whose error responses are not passed to Refused. It may be empty.
	QuietTopic string

	// MaxFrame is the maximum size of a request or response in bytes, excluding the 4-byte length.
	// The default is 16 MiB + 64 KiB.
	MaxFrame int
	// MaxPending is the maximum number of requests awaiting a response, per connection. Long polls
	// count toward the limit of LinkPull. The default is 4096.
	MaxPending int
	// MaxQueued is the maximum number of unwritten bytes per connection. The default is 32 MiB.
	MaxQueued int

	// DialTimeout limits the TCP and TLS handshakes combined. The default is 3 s.
	DialTimeout time.Duration
	// RequestTimeout limits each blocking call whose context has no earlier deadline, and each
	// attempt at a name server. The default is 3 s.
	RequestTimeout time.Duration
	// WriteTimeout is how long a write may block before the connection is considered lost. The
	// default is 10 s.
	WriteTimeout time.Duration
	// BackoffMin is the delay after the first failed dial. The delay doubles with each further
	// failure, and calls made during it fail immediately. The default is 100 ms.
	BackoffMin time.Duration
	// BackoffMax is the longest delay between dials. The default is 5 s.
	BackoffMax time.Duration
}

// Credentials are used to sign requests, including those to name servers.
type Credentials struct {
	AccessKey     string
	SecretKey     string
	SecurityToken string // optional
}

const (
	defaultMaxFrame = 16<<20 + 64<<10
	maxMaxFrame     = 1 << 30 // well within the range of an int32
)

// Validate returns an error that names the first invalid option and its value. New calls it after
// filling in the defaults.
func (o Options) Validate() error {
	for _, a := range o.Namesrv {
		if _, err := HostPort(a); err != nil {
			return fmt.Errorf("remoting: Namesrv: %w", err)
		}
	}
	for _, n := range []struct {
		name  string
		value int
	}{{"MaxFrame", o.MaxFrame}, {"MaxPending", o.MaxPending}, {"MaxQueued", o.MaxQueued}} {
		if n.value < 0 || n.value > maxMaxFrame {
			return fmt.Errorf("remoting: %s %d: want 0 (default) to %d", n.name, n.value, maxMaxFrame)
		}
	}
	for _, d := range []struct {
		name  string
		value time.Duration
	}{
		{"DialTimeout", o.DialTimeout},
		{"RequestTimeout", o.RequestTimeout},
		{"WriteTimeout", o.WriteTimeout},
		{"BackoffMin", o.BackoffMin},
		{"BackoffMax", o.BackoffMax},
	} {
		if d.value < 0 {
			return fmt.Errorf("remoting: %s %s: want 0 (default) or more", d.name, d.value)
		}
	}
	if o.MaxQueued < o.MaxFrame {
		return fmt.Errorf("remoting: MaxQueued %d: want at least MaxFrame, which is %d", o.MaxQueued, o.MaxFrame)
	}
	if o.BackoffMin > o.BackoffMax || o.BackoffMax > time.Hour {
		return fmt.Errorf("remoting: BackoffMin %s, BackoffMax %s: want BackoffMin <= BackoffMax <= 1h", o.BackoffMin, o.BackoffMax)
	}
	if (o.Credentials.AccessKey == "") != (o.Credentials.SecretKey == "") {
		return fmt.Errorf("remoting: Credentials of access key %q: want both an access key and a secret key", o.Credentials.AccessKey)
	}
	return nil
}

// withDefaults replaces zero values with their defaults.
func (o Options) withDefaults() Options {
	set(&o.MaxFrame, defaultMaxFrame)
	set(&o.MaxPending, 4096)
	set(&o.MaxProxyPulls, 1024)
	set(&o.MaxQueued, 32<<20)
	set(&o.DialTimeout, 3*time.Second)
	set(&o.RequestTimeout, 3*time.Second)
	set(&o.WriteTimeout, 10*time.Second)
	set(&o.BackoffMin, 100*time.Millisecond)
	set(&o.BackoffMax, 5*time.Second)
	return o
}

func set[T int | time.Duration](v *T, d T) {
	if *v == 0 {
		*v = d
	}
}
