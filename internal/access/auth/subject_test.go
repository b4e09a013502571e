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
	for _, malformed := range [][]byte{der[1:], append(der, 0)} {
		if got := formatSubject(malformed); got != "" {
			t.Errorf("a malformed subject yields %s", got)
		}
	}
}

// Two subjects that differ must not yield the same user name. Strings are escaped as by OpenSSL.
func TestSubjectAttributes(t *testing.T) {
	cn, uid := asn1.ObjectIdentifier{2, 5, 4, 3}, asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 1}
	north := asn1.RawValue{Tag: asn1.TagUTF8String, Bytes: []byte("north")}
	for want, set := range map[string]pkix.RelativeDistinguishedNameSET{
		`CN=\#1 a#b`: {{Type: cn, Value: "#1 a#b"}},
		`CN=\ a b\ `: {{Type: cn, Value: " a b "}},
		`CN=a\09b`:   {{Type: cn, Value: "a\tb"}},

		`UID=7+CN=a\+b\"\<\>\;\\`: {{Type: cn, Value: `a+b"<>;\`}, {Type: uid, Value: "7"}},

		`1.3.6.1.4.1.99999.1=#0C056E6F727468`: {
			{Type: asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 99999, 1}, Value: north},
		},
		`2.5.4.3=#020107`: {{Type: cn, Value: 7}},
	} {
		der, err := asn1.Marshal(pkix.RDNSequence{set})
		testutil.Must(t, err)
		if got := formatSubject(der); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
