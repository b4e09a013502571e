package certs

import (
	"crypto/tls"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
)

func TestValidity(t *testing.T) {
	root, days := certtest.Root(t, "root"), certtest.DaysLeft
	leaf := func(left, of int) []tls.Certificate { return root.Issue("leaf", days(left, of)).Pair() }
	current, ending := root.Issue("ca", certtest.CA), root.Issue("ca", certtest.CA, days(20, 1000))
	ended := root.Issue("ca", certtest.CA, certtest.Expired)
	for name, c := range map[string]struct {
		pair       []tls.Certificate
		want, text string
	}{
		"6 days, due for renewal":  {pair: leaf(2, 6)},
		"6 days, overdue":          {leaf(1, 6), "CertificateExpiring", "c.pem: expires on"},
		"90 days, due for renewal": {pair: leaf(25, 90)},
		"90 days, overdue":         {leaf(17, 90), "CertificateExpiring", ""},
		"10 years, last year":      {pair: leaf(365, 3650)},
		"10 years, last month":     {leaf(29, 3650), "CertificateExpiring", ""},
		"thousands of years":       {pair: leaf(2_000_000, 2_000_001)},
		"expired":                  {leaf(-1, 90), "CertificateExpired", "c.pem: expired on"},
		"ends before it begins":    {leaf(-1, -2), "CertificateExpired", ""},
		"not yet valid":            {leaf(91, 90), "CertificateNotYetValid", "is not valid before"},
		"expiring CA":              {ending.Issue("leaf", days(5, 6)).Pair(root, ending), "CertificateExpiring", `the CA "CN=ca"`},
		"expired CA":               {ended.Issue("leaf", days(1, 90)).Pair(ended), "CertificateExpired", `the CA "CN=ca"`},
		"old version of the CA":    {pair: current.Issue("leaf").Pair(ended, current)},
		"unrelated CA":             {pair: root.Issue("leaf").Pair(ended)},
	} {
		chain := ServedChain(Source{Path: "c.pem"}, &tls.Config{Certificates: c.pair})
		p := chain.Problem(time.Now())
		if (p == nil) != (c.want == "") || (p != nil && (p.Name != c.want || !strings.Contains(p.Text, c.text))) {
			t.Errorf("%s: got %+v, want %q with %q", name, p, c.want, c.text)
		}
		if chain.Expiry().Before(time.Now()) != (c.want == "CertificateExpired") {
			t.Errorf("%s: expires on %v", name, chain.Expiry())
		}
	}
}
