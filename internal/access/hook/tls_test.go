package hook

import (
	"crypto/tls"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestPrivateCAAndClientCertificate(t *testing.T) {
	ca := certtest.Root(t, "ca")
	s := unstartedServer(t, respond(200, keySetWith("a").body))
	s.TLS = &tls.Config{Certificates: ca.Issue("server").Pair(), ClientCAs: ca.Pool(), ClientAuth: tls.RequireAndVerifyClientCert}
	s.StartTLS()
	o := Options{Login: Hook{URL: s.URL, Answer: AnswerStatus}}
	checkHint(t, o, "certificate to httpCaFile")

	o.TLS.CAFile, _ = ca.Files()
	o.TLS.CertFile, o.TLS.KeyFile = ca.Issue("node").Files()
	if who, result := newLogin(t, o).Authenticate(connectAs("u", "p")); result != auth.Allowed {
		t.Errorf("%v, %v", result, who.Err)
	}

	secure, err := o.TLS.Load()
	testutil.Must(t, err)
	if _, err := newKeySet(t, KeySetOptions{URL: s.URL, TLS: secure}).Keys("a"); err != nil {
		t.Error(err)
	}
}

// A wrong file is reported at startup, and not only when the first client connects.
func TestInvalidTLSFiles(t *testing.T) {
	cert, key := certtest.SelfSigned(t, "node").Files()
	for want, files := range map[string]TLS{"httpCaFile": {CAFile: key}, "httpKeyFile": {CertFile: cert, KeyFile: key + ".missing"}} {
		_, err := NewLogin(Options{Login: Hook{URL: "https://h/"}, TLS: files})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want an error about %s", err, want)
		}
	}
}
