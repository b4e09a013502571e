//go:build long

package rocketmqtest

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// oldestAndNewest returns the first and last version. The tests of other packages cover startup,
// sending, TLS and ACLs on the versions in between.
func oldestAndNewest() []string { return []string{Versions()[0], Versions()[len(Versions())-1]} }

// Each version starts, accepts messages, keeps them across a kill, and stops.
func TestVersions(t *testing.T) {
	for _, v := range oldestAndNewest() {
		t.Run(v, func(t *testing.T) {
			b := startAndCheckRestart(t, v)
			began := time.Now()
			testutil.Must(t, b.Stop())
			t.Logf("stopped in %s", time.Since(began).Round(time.Millisecond))
			expectNoListener(t, b.Addr)
		})
	}
}

func startAndCheckRestart(t *testing.T, version string) *Broker {
	began := time.Now()
	c := Start(t, Options{Version: version})
	t.Logf("started in %s", time.Since(began).Round(time.Millisecond))
	b := c.Broker(0)
	mustSend(t, b, nil)
	awaitMessageCount(t, b, 1)
	testutil.Must(t, b.Kill())
	expectNoListener(t, b.Addr)
	testutil.Must(t, b.Start()) // returns once the broker has registered
	awaitMessageCount(t, b, 1)
	return b
}

// Each version can require TLS and signed requests.
func TestTLSAndACL(t *testing.T) {
	account := &ACL{AccessKey: "rocketmqtt", SecretKey: "a-long-secret"}
	for _, v := range oldestAndNewest() {
		t.Run(v, func(t *testing.T) {
			c := Start(t, Options{Version: v, ACL: account, TLS: TLSEnforcing})
			b := c.Broker(0)
			refusal := noPermission
			if b.c.plainACL() {
				refusal = systemError
			}
			expectSendRejected(t, b, nil, refusal)
			expectSendRejected(t, b, &ACL{AccessKey: account.AccessKey, SecretKey: "another-secret"}, refusal)
			mustSend(t, b, account)
			testutil.Must(t, b.register(t.Context()))
			plain := &Cluster{}
			if _, err := plain.request(t.Context(), b.Addr, getMaxOffset, nil, nil); err == nil {
				t.Error("a broker that requires TLS responded over plaintext")
			}
		})
	}
}
