package node

import (
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A PEM parser skips a damaged block, so the certificates that it revokes are accepted again.
func TestDamagedCRLIsReportedAtReload(t *testing.T) {
	one, other := certtest.Root(t, "one"), certtest.Root(t, "other")
	server := one.Issue("server")
	crl := other.CRLPEM(other.Issue("stolen"))
	s := startSite(t, "a.port=0 a.certFile=crt a.keyFile=key a.caFile=ca a.crlFile=crl a.login=certificate",
		"crt", certtest.PEM(server), "key", server.KeyPEM(), "ca", certtest.PEM(one, other), "crl", one.CRLPEM()+crl)

	s.rewrite("crl", one.CRLPEM()+crl[:len(crl)/2])
	testutil.Eventually(t, "a warning about the block", func() bool {
		return strings.Contains(s.log.String(), "the PEM block cannot be read")
	}, s.log.String)
}
