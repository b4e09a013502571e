package node

import (
	"encoding/pem"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const siteWithCRL = "a.port=0 a.certFile=crt a.keyFile=key a.caFile=ca a.crlFile=crl a.login=certificate"

// A PEM parser skips a damaged block, so the certificates that it revokes would be accepted again.
func TestDamagedCRLPreventsStartup(t *testing.T) {
	one, other := certtest.Root(t, "one"), certtest.Root(t, "other")
	server, crl := one.Issue("server"), other.CRLPEM(other.Issue("stolen"))
	block, _ := pem.Decode([]byte(crl))
	_, withoutHead, _ := strings.Cut(crl, "\n")
	for name, second := range map[string]string{
		"truncated": crl[:len(crl)/2], "truncated in its first line": crl[:len("-----BE")], "without its first line": withoutHead,
		"in DER": string(block.Bytes), "indented": " " + crl,
	} {
		conf := confDir(t, config.ConnectConf, siteConf(siteWithCRL),
			"crt", certtest.PEM(server), "key", server.KeyPEM(), "ca", certtest.PEM(one, other), "crl", one.CRLPEM()+second)
		if _, _, err := LoadConfig(config.Options{ConfDir: conf}); err == nil || !strings.Contains(err.Error(), "crl:") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestDamagedCRLIsNotReloaded(t *testing.T) {
	one, other := certtest.Root(t, "one"), certtest.Root(t, "other")
	server, crl := one.Issue("server"), other.CRLPEM(other.Issue("stolen"))
	s := startSite(t, siteWithCRL,
		"crt", certtest.PEM(server), "key", server.KeyPEM(), "ca", certtest.PEM(one, other), "crl", one.CRLPEM()+crl)

	s.rewrite("crl", one.CRLPEM()+crl[:len(crl)/2])
	testutil.Eventually(t, "the reload to fail", func() bool {
		log := s.log.String()
		return strings.Contains(log, "keeping the previous version") && strings.Contains(log, "the PEM block cannot be read")
	}, s.log.String)
}
