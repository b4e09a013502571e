package session

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// topicAuthorizer is an authorization server that allows every subscription and publish. The
// function itself decides on deliveries.
type topicAuthorizer func(ctx context.Context, q *auth.AuthzRequest) (bool, error)

func (topicAuthorizer) Name() string { return "http://authz/acl" }

func (j topicAuthorizer) Authorize(ctx context.Context, q *auth.AuthzRequest) (auth.AuthzResult, error) {
	if !q.Delivery || q.Client.Username == "all" {
		return auth.AuthzResult{Allowed: true}, nil
	}
	allowed, err := j(ctx, q)
	return auth.AuthzResult{Allowed: allowed}, err
}

func checkedBy(j topicAuthorizer) func(*broker) {
	return func(b *broker) { b.authorizer, b.checkDeliveries = j, true }
}

// Deliveries are checked on every delivery path.
func TestDeliveriesAreChecked(t *testing.T) {
	for _, w := range deliveryPaths() {
		// a resent message was checked when it was first sent
		if strings.HasPrefix(w.name, "resent") {
			continue
		}
		testutil.Simulate(t, w.name, func(t *testing.T) {
			b := newBroker(t, meta, withP2P,
				checkedBy(func(_ context.Context, q *auth.AuthzRequest) (bool, error) { return q.Topic == w.topics[0], nil }))
			w.send(b, w.topics, func() {}).wantTopics(w.topics[0])
		})
	}
}

// A QoS 0 message that waits behind another topic is not overtaken on its own topic.
func TestUncheckedQoS0KeepsItsOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.AllowRaces(t)
		b := newBroker(t, checkedBy(func(_ context.Context, q *auth.AuthzRequest) (bool, error) {
			if q.Topic == "unanswered" {
				return false, errors.New("down")
			}
			return true, nil
		}))
		sub, _ := b.connect(mqtt.V5, "sub", as("user"))
		sub.subscribe("#", 1)
		pub, _ := b.connect(mqtt.V5, "pub", as("all"))
		pub.send("t", "0", 1)
		sub.accept(sub.wantPublish("t", "0", 1))
		pub.send("unanswered", "x", 0)
		pub.send("t", "1", 0)
		pub.send("t", "2", 1)
		sub.wantPublish("t", "1", 0)
		sub.wantPublish("t", "2", 1)
	})
}

// While the authorization server is failing, messages wait, and then arrive in order. Other clients
// do not wait.
func TestDeliveriesWaitForTheServer(t *testing.T) {
	for qos := range byte(3) {
		testutil.Simulate(t, fmt.Sprint("QoS ", qos), func(t *testing.T) {
			var up atomic.Bool
			var failures atomic.Int64
			b := newBroker(t, checkedBy(func(_ context.Context, q *auth.AuthzRequest) (bool, error) {
				if !up.Load() {
					failures.Add(1)
					return true, errors.New("down")
				}
				return !strings.HasPrefix(q.Topic, "secret"), nil
			}))
			slow, _ := b.connect(mqtt.V5, "slow", as("user"))
			other, _ := b.connect(mqtt.V5, "other", as("all"))
			slow.subscribe("#", qos)
			other.subscribe("secret", 0)
			for i, topic := range []string{"a", "secret", "a", "a"} {
				_, fault := b.m.Publish(&store.Message{Topic: topic, Payload: fmt.Append(nil, i), QoS: qos})
				if fault != nil {
					t.Fatal(fault)
				}
			}
			other.wantPublish("secret", "1", 0)
			testutil.Eventually(t, "the server was asked", func() bool { return failures.Load() > 0 })
			slow.nothing()
			up.Store(true)
			for _, payload := range []string{"0", "2", "3"} {
				slow.wantPublish("a", payload, qos)
			}
			slow.nothing()
		})
	}
}
