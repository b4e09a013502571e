package auth

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The expected text is the output of openssl x509 -subject -nameopt RFC2253.
func TestFormatSubject(t *testing.T) {
	der, err := asn1.Marshal(pkix.RDNSequence{
		{{Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: "pump,O=admin"}},
		{{Type: asn1.ObjectIdentifier{2, 5, 4, 10}, Value: "Müller"}},
		{{Type: asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}, Value: "a@example.com"}},
	})
	testutil.Must(t, err)
	if got, want := formatSubject(der), `emailAddress=a@example.com,O=M\C3\BCller,CN=pump\,O=admin`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got := formatSubject(der[1:]); got != "" {
		t.Errorf("a malformed subject yields %s", got)
	}
}
