//go:build rocketmq || long

package store

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
)

func TestConformance(t *testing.T) {
	storetest.Run(t, storetest.Options{LeftOut: leftOutOnRocketMQ()}, func(t *testing.T, clock *storetest.Clock) storetest.Backend {
		c := rocketmqtest.Shared(t)
		return newBackend(t, clock, remoting.Options{Namesrv: []string{c.Namesrv()}}, c.SystemTopicPrefix(), "", c.Broker(0).Addr)
	})
}
