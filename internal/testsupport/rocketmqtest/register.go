package rocketmqtest

import (
	"cmp"
	"context"
	"fmt"
	"time"
)

const (
	updateConfig          = 25                     // RequestCode.UPDATE_BROKER_CONFIG
	registerRetryInterval = 100 * time.Millisecond // minimum time between two requests to register
)

// isReady reports whether the broker accepts connections and is known to the name server. If only
// the registration is missing, it asks the broker to register.
func (b *Broker) isReady(ctx context.Context) (bool, error) {
	known, err := b.c.isRegistered(ctx, fmt.Sprintf("%s:%d", b.conf["brokerIP1"], b.ports.listen()))
	if err != nil || !isListening(ctx, b.Addr) {
		return false, nil // keep polling
	}
	if known || time.Since(b.lastRegisterRequest) < registerRetryInterval {
		return known, nil
	}
	b.lastRegisterRequest = time.Now()
	return false, b.register(ctx)
}

// register makes the broker register with the name server immediately. It does so by setting
// brokerPermission, which triggers a registration even if the value is unchanged
// (AdminBrokerProcessor.updateBrokerConfig).
//
// A broker also registers at startup, but on 5.x that often reaches no name server.
// BrokerController.start uses a list of reachable name servers, which another thread of
// NettyRemotingClient fills 100 ms after it starts. The faster the broker starts, the more likely
// it is that the list is still empty. The next attempt comes 10 s later, and that delay is not
// configurable.
func (b *Broker) register(ctx context.Context) error {
	body := []byte("brokerPermission=" + cmp.Or(b.conf["brokerPermission"], "6") + "\n")
	fields := map[string]string{}
	if b.c.opts.ACL != nil {
		signRequest(fields, body, b.c.opts.ACL)
	}
	a, err := b.c.request(ctx, b.Addr, updateConfig, fields, body)
	if err == nil && a.Code != 0 {
		err = fmt.Errorf("%s returned code %d for a configuration update: %s", b.Name, a.Code, a.Remark)
	}
	return err
}
