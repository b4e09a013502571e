package rocketmqtest

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"maps"
	"strconv"
	"testing"
)

// The namespace and the consumer group of a cluster from StartHosted.
const (
	HostedNamespace = "inst1"
	HostedGroup     = "GID_mqtt"
)

const (
	proxyName   = "proxy"
	createGroup = 200 // RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP
)

// Hosted is a cluster as a provider would run it: two brokers behind RocketMQ's proxy, which
// requires TLS and an account, and creates neither topics nor groups.
type Hosted struct {
	*Cluster
	Proxy   *Server
	Account ACL // may publish and read in HostedNamespace only
}

// StartHosted is Start for a Hosted cluster.
func StartHosted(t testing.TB) *Hosted {
	t.Helper()
	// Only the proxy checks credentials, and the brokers just store the accounts for it.
	h := &Hosted{Account: ACL{"tenant", "tenant-secret"}, Cluster: Start(t, Options{
		Brokers: 2, TLS: TLSPermissive, BrokerConf: map[string]string{
			"autoCreateTopicEnable": "false", "autoCreateSubscriptionGroup": "false",
			"authenticationMetadataProvider": authenticationPackage + "LocalAuthenticationMetadataProvider",
			"authorizationMetadataProvider":  authorizationPackage + "LocalAuthorizationMetadataProvider",
		},
	})}
	must(t, h.CreateAccount(h.Account, map[string][]string{
		"Topic:" + HostedNamespace + "%*": {"Pub", "Sub", "Get"}, "Group:" + HostedNamespace + "%*": {"Sub"},
	}))
	const providers = "org.apache.rocketmq.proxy.auth."
	h.Proxy = h.StartProxy(t, map[string]string{
		"authenticationEnabled": "true", "authenticationMetadataProvider": providers + "ProxyAuthenticationMetadataProvider",
		"authorizationEnabled": "true", "authorizationMetadataProvider": providers + "ProxyAuthorizationMetadataProvider",
	})
	return h
}

// StartProxy starts a proxy with additional settings, and stops it when the test ends. The proxy
// requires TLS if the cluster supports it.
func (c *Cluster) StartProxy(t testing.TB, conf map[string]string) *Server {
	t.Helper()
	s, err := c.newProxy(t.Context())
	must(t, err)
	t.Cleanup(s.close)
	maps.Copy(s.conf, conf)
	must(t, s.Start())
	return s
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (c *Cluster) newProxy(ctx context.Context) (*Server, error) {
	lib, err := fetchOnce(ctx, Default+"-proxy", Default, "rocketmq-proxy")
	if err != nil {
		return nil, err
	}
	c.proxies++
	s, err := c.newServer(proxyName+strconv.Itoa(c.proxies), "org.apache.rocketmq.proxy.ProxyStartup", "-Xms128m", "-Xmx512m")
	if err != nil {
		return nil, err
	}
	s.lib, s.confFlag, s.booted = lib, "-pc", "startup successfully"
	s.encodeConf = func(conf map[string]string) []byte {
		text, _ := json.Marshal(conf) // strings can always be encoded
		return text
	}
	s.conf = map[string]string{
		"namesrvAddr": c.Namesrv(), "remotingAccessAddr": c.opts.host(),
		"remotingListenPort": strconv.Itoa(s.ports.listen()), "grpcServerPort": strconv.Itoa(s.ports.listen() + 1),
	}
	if c.tls != nil {
		maps.Copy(s.conf, map[string]string{"tlsTestModeEnable": "false", "tlsCertPath": c.tls.cert, "tlsKeyPath": c.tls.key})
		s.props["tls.server.mode"] = TLSEnforcing.mode()
	}
	s.ready = func(ctx context.Context) (bool, error) { return isListening(ctx, s.Addr), nil }
	return s, nil
}

// Settings returns the configuration of a node that uses the proxy.
func (h *Hosted) Settings() []string {
	return []string{
		"NAMESRV_ADDR=" + h.Proxy.Addr, "rocketmqNamespace=" + HostedNamespace, "rocketmqGroup=" + HostedGroup,
		"rocketmqAccessKey=" + h.Account.AccessKey, "rocketmqSecretKey=" + h.Account.SecretKey,
		"rocketmqTls=true", "rocketmqCaCertFile=" + h.CA(),
	}
}

// Provision creates what a new installation needs, and returns its systemTopicPrefix.
func (h *Hosted) Provision(t testing.TB, firstTopics ...string) (prefix string) {
	t.Helper()
	const namespace = HostedNamespace + "%"
	prefix = defaultPrefix + rand.Text()[:12] + "_"
	h.CreateGroup(t, namespace+HostedGroup)
	h.CreateTopic(t, namespace+prefix+"TOPIC", 1)
	h.CreateTopic(t, namespace+prefix+"NODES", 1)
	for _, topic := range append(firstTopics, prefix+"SESSION", prefix+"RETAINED", "MQTT_DEFAULT") {
		h.CreateTopic(t, namespace+topic, 8)
	}
	return prefix
}

// CreateGroup creates a consumer group on all brokers.
func (h *Hosted) CreateGroup(t testing.TB, name string) {
	t.Helper()
	must(t, h.requestAllBrokers(createGroup, nil, map[string]string{"groupName": name}))
}

// CreateTopic creates a topic on all brokers.
func (h *Hosted) CreateTopic(t testing.TB, name string, queues int) {
	t.Helper()
	must(t, h.each(func(b *Broker) error { return b.createTopic(name, "NORMAL", queues) }))
}
