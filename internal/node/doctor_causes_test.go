package node

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// expired writes a certificate that held until yesterday, and its key.
func expired(t *testing.T) (set []string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	c := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: now.AddDate(0, -1, 0), NotAfter: now.AddDate(0, 0, -1), DNSNames: []string{"localhost"}}
	cert, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, block := range map[string]*pem.Block{"crt": {Type: "CERTIFICATE", Bytes: cert}, "key": {Type: "PRIVATE KEY", Bytes: private}} {
		if err := os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return []string{"enableTlsSever=true", "mqttTlsPort=0", "sslServerCertFile=" + filepath.Join(dir, "crt"), "sslServerKeyFile=" + filepath.Join(dir, "key")}
}

// An installation that is broken in one way: one line of the doctor names the cause, and the next what to do.
func TestExamineNamesTheCause(t *testing.T) {
	nobody := porttest.Addr(t)
	for name, c := range map[string]struct {
		set  []string
		off  bool // the broker cannot start so
		want string
	}{
		"a wrong name server":   {[]string{"NAMESRV_ADDR=" + nobody}, true, "name server " + nobody},
		"a certificate is over": {expired(t), false, "it expired on"},
		"the disk is full":      {[]string{"diskReserve=1048576GB"}, false, "the disk is full: "},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := ownPorts(t, c.set...)
			if !c.off {
				runHere(t, cfg, "/healthz")
			}
			var found []Finding
			testutil.Eventually(t, "the cause is named: "+c.want, func() bool {
				found = Examine(t.Context(), cfg, Login{})
				return slices.ContainsFunc(found, func(f Finding) bool { return f.Level == Broken && strings.Contains(f.Text, c.want) && f.Hint != "" })
			})
		})
	}
}
