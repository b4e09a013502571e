//go:build long

package store

import (
	"context"
	"net"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
)

func TestThroughProxy(t *testing.T) {
	h := rocketmqtest.StartHosted(t)
	o := remoting.Options{
		Namesrv: []string{h.Proxy.Addr}, Namespace: rocketmqtest.HostedNamespace, TLS: h.ClientTLS(),
		Credentials: remoting.Credentials{AccessKey: h.Account.AccessKey, SecretKey: h.Account.SecretKey},
		Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr != h.Proxy.Addr {
				t.Errorf("the store connects to %s", addr)
			}
			return new(net.Dialer).DialContext(ctx, network, addr)
		},
	}
	storetest.Run(t, storetest.Options{LeftOut: leftOutOnRocketMQ()}, func(t *testing.T, clock *storetest.Clock) storetest.Backend {
		b := newBackend(t, clock, o, h.Provision(t), rocketmqtest.HostedGroup, "broker-a@proxy")
		h.CreateTopic(t, o.Namespace+"%"+b.Prefix, queues)
		return b
	})
}
