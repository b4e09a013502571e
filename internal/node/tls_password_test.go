package node_test

import (
	"crypto/tls"
	"encoding/pem"
	"strings"
	"testing"

	"github.com/youmark/pkcs8"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestEncryptedServerKey(t *testing.T) {
	dir, dataDir := t.TempDir(), t.TempDir()
	ports := []string{porttest.Port(t), porttest.Port(t), porttest.Port(t), porttest.Port(t)}
	var file string
	settings := func(password string) []string {
		return []string{
			"sslServerKeyPassword=" + password, "enableTlsServer=true",
			"mqttTlsPort=" + ports[0], "mqttWssPort=" + ports[1], "sslServerCertFile=" + file, "sslServerKeyFile=" + file,
			"listener.a.port=" + ports[2], "listener.a.certFile=" + file, "listener.a.keyFile=" + file,
			"consolePort=" + ports[3], "consoleCertFile=" + file, "consoleKeyFile=" + file,
		}
	}

	var n *nodetest.Node
	for _, password := range []string{"first canary", " second canary "} {
		ca := certtest.Root(t, "CA")
		leaf := ca.Issue("node")
		der, err := pkcs8.MarshalPrivateKey(leaf.Pair()[0].PrivateKey, []byte(password), nil)
		testutil.Must(t, err)
		key := pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: der})
		file = certtest.Write(t, dir, "mqtt.pem", certtest.PEM(leaf)+string(key))

		cfg := nodetest.Config(t, dataDir, settings(password)...)
		if n == nil {
			n = nodetest.Start(t, cfg, nodetest.Options{})
		} else {
			n.Reload(cfg)
		}
		for _, port := range ports {
			testutil.Eventually(t, "port "+port+" uses the key", func() bool {
				nc, err := tls.Dial("tcp", "127.0.0.1:"+port, &tls.Config{RootCAs: ca.Pool()})
				return err == nil && nc.Close() == nil
			})
		}
	}
	if strings.Contains(n.Log(), "canary") {
		t.Errorf("the log has the passphrase:\n%s", n.Log())
	}

	for password, want := range map[string]string{"": "set sslServerKeyPassword", "wrong canary": "incorrect password"} {
		_, _, err := node.LoadConfig(config.Options{DataDir: dataDir, Set: settings(password)})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "canary") {
			t.Errorf("with %q: %v", password, err)
		}
	}
}
